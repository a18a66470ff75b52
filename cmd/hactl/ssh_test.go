package main

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestThePasswordFile(t *testing.T) {
	for text, want := range map[string]string{"\ufeffa #b\r\nmore": "a #b", "a \n": "a ", "": "", "\r\na\n": ""} {
		file := t.TempDir() + "/password"
		must.WriteFile(t, file, text)
		var said strings.Builder
		got, err := readPassword(&env{stderr: &said}, file, 0)
		if got != want || (exitcode.Of(err) == exitcode.Usage) != (want == "") || strings.Contains(said.String(), "a space") != (want == "a ") {
			t.Errorf("%q: %q, %v, %q", text, got, err, &said)
		}
	}
}

func TestTheWorkersPasswordIsTheSecondLine(t *testing.T) {
	for text, want := range map[string]string{"\ufeffa\r\nb\r\n": "b", "a\nb": "b", "a\n": "", "a": "", "": ""} {
		file := t.TempDir() + "/password"
		must.WriteFile(t, file, text)
		if got, err := readPassword(&env{}, file, 1); got != want || (exitcode.Of(err) == exitcode.Usage) != (want == "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
