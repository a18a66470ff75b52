package dev

import (
	"os"
	"testing"
)

func TestOnlyNewMemoryIsProgress(t *testing.T) {
	g := growth{}
	for i, c := range []struct {
		bytes int
		want  bool
	}{{0, false}, {100, true}, {105, false}, {111, true}, {0, false}, {111, false}, {500, true}} {
		if got := g.note("m1 kube-apiserver", c.bytes); got != c.want {
			t.Errorf("step %d, %d bytes: progress is %v", i, c.bytes, got)
		}
	}
	if memory(0) != 0 || memory(os.Getpid()) == 0 {
		t.Errorf("no process has %d bytes, this one %d", memory(0), memory(os.Getpid()))
	}
}
