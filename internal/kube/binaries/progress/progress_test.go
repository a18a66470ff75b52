package progress

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestTerminalProgressRewritesOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &strings.Builder{}
		task := Printer{W: out, Name: "kubebin", Terminal: true}.Start()
		task.Update("x: %d", 1)
		task.Update("x: %d", 2)
		task.Done("x: built")
		if got, want := out.String(), "\r\x1b[Kkubebin: x: 1, 0s\r\x1b[Kkubebin: x: 2, 0s\r\x1b[Kkubebin: x: built, 0s\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if IsTerminal(out, func(string) string { return "xterm" }) {
			t.Error("a buffer is no terminal")
		}
	})
}
