package main

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestThePasswordFile(t *testing.T) {
	for text, want := range map[string]string{"\ufeffa #b\r\nmore": "a #b", "a \n": "a ", "": "", "\r\na\n": ""} {
		file := t.TempDir() + "/password"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		got, err := readPassword(&env{stderr: &said}, file)
		if got != want || (exitcode.Of(err) == exitcode.Usage) != (want == "") || strings.Contains(said.String(), "a space") != (want == "a ") {
			t.Errorf("%q: %q, %v, %q", text, got, err, &said)
		}
	}
}
