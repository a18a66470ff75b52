package atomicfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestStamp(t *testing.T) {
	dir := t.TempDir()
	a, directory := filepath.Join(dir, "a"), filepath.Join(dir, "d")
	last := Stamp(a, directory)
	write := func(path, text string) func() error {
		return func() error { return Write(path, []byte(text), 0o600) }
	}
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"a new file", write(a, "1")},
		{"the same length", write(a, "2")},
		{"a folder's first file", func() error { return MkdirWrite(filepath.Join(directory, "x"), []byte("1"), 0o600, 0o700) }},
		{"a folder's second", write(filepath.Join(directory, "y"), "1")},
		{"one of them is gone", func() error { return os.Remove(filepath.Join(directory, "x")) }},
		{"the file is gone", func() error { return os.Remove(a) }},
	} {
		if same := Stamp(a, directory); same != last {
			t.Errorf("before %s: the stamp changed by itself", step.what)
		}
		must.Do(t, step.do())
		now := Stamp(a, directory)
		if now == last {
			t.Errorf("%s: the stamp is the same", step.what)
		}
		last = now
	}
}
