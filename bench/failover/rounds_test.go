package main

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// script is a cluster whose steps go wrong as often as wrong says.
type script struct {
	steps []string
	wrong map[string]int
}

func (s *script) step(name string) error {
	if s.wrong[name] > 0 {
		s.wrong[name]--
		s.steps = append(s.steps, name+"!")
		return errors.New("as planned")
	}
	s.steps = append(s.steps, name)
	return nil
}

func (s *script) incident(_ context.Context, f failure) (samples, error) {
	return samples{{Failure: f.name}}, s.step(f.name)
}
func (s *script) repair(_ context.Context, f failure) error { return s.step("-" + f.name) }
func (s *script) close(context.Context) error               { return s.step("down") }

func TestRoundsGoOnAfterAMishap(t *testing.T) {
	for _, c := range []struct {
		name             string
		wrong            map[string]int
		steps            string
		results, mishaps int
	}{
		{"none", nil, "up a -a b -b a -a b -b down", 4, 0},
		{"an incident is tried again", map[string]int{"a": 1}, "up a! -a a -a b -b a -a b -b down", 4, 1},
		{"but not for ever", map[string]int{"a": 9}, "up a! -a a! -a b -b b -b down", 2, 2},
		{"a broken cluster is replaced", map[string]int{"-b": 1}, "up a -a b -b! down up a -a b -b down", 4, 1},
		{"no cluster starts", map[string]int{"up": 9}, "up! up!", 0, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &script{wrong: c.wrong}
			o := options{failures: []failure{{name: "a"}, {name: "b"}}, repeats: 2, tries: 2, results: filepath.Join(t.TempDir(), "results")}
			r := rounds{options: o, stack: ours, end: time.Now().Add(time.Hour), log: io.Discard}
			r.start = func(context.Context) (cluster, error) { return s, s.step("up") }
			if err := r.run(t.Context()); (err == nil) != (c.results == 4) {
				t.Errorf("the error is %v", err)
			}
			if got := strings.Join(s.steps, " "); got != c.steps {
				t.Errorf("steps: %s, want %s", got, c.steps)
			}
			all, err := readAll(o.results)
			if n := len(all.of(ours, "a")) + len(all.of(ours, "b")); err != nil || n != c.results || len(all)-n != c.mishaps {
				t.Errorf("want %d results and %d mishaps, got %v, %v", c.results, c.mishaps, all, err)
			}
		})
	}
}
