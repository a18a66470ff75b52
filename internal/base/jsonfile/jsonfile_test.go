package jsonfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

type pair struct{ A, B int }

func TestFormats(t *testing.T) {
	for want, format := range map[string]Format{`{"A":1,"B":2}`: Compact, `{"A":1,"B":2}` + "\n": Line, "{\n  \"A\": 1,\n  \"B\": 2\n}\n": Indented} {
		path := filepath.Join(t.TempDir(), "state", "x.json")
		if err := format.Write(path, pair{1, 2}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Write without the directory: %v", err)
		}
		must.Do(t, format.MkdirWrite(path, pair{1, 2}))
		if text, err := os.ReadFile(path); string(text) != want {
			t.Errorf("wrote %q, %v; want %q", text, err, want)
		}
		for _, p := range []string{path, filepath.Dir(path)} {
			if info, err := os.Stat(p); err != nil || info.Mode().Perm()&0o077 != 0 {
				t.Errorf("others have access to %s: %v, %v", p, info, err)
			}
		}
		if got, err := Read[pair](path); err != nil || got != (pair{1, 2}) {
			t.Errorf("read %v, %v", got, err)
		}
	}
}

func TestReadReturnsNoPartOfADamagedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.json")
	if _, err := Read[pair](path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for _, text := range []string{"", `{"A":1`, `{"A":1,"B":"two"}`} {
		must.Do(t, os.WriteFile(path, []byte(text), 0o600))
		if got, err := Read[pair](path); err == nil || errors.Is(err, fs.ErrNotExist) || got != (pair{}) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
