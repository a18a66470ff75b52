package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStamp(t *testing.T) {
	dir := t.TempDir()
	a, folder := filepath.Join(dir, "a"), filepath.Join(dir, "d")
	last := Stamp(a, folder)
	write := func(path, text string) func() error {
		return func() error { return Write(path, []byte(text), 0o600) }
	}
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"a new file", write(a, "1")},
		{"the same length", write(a, "2")},
		{"a folder's first file", func() error { return MkdirWrite(filepath.Join(folder, "x"), []byte("1"), 0o600, 0o700) }},
		{"a folder's second", write(filepath.Join(folder, "y"), "1")},
		{"one of them is gone", func() error { return os.Remove(filepath.Join(folder, "x")) }},
		{"the file is gone", func() error { return os.Remove(a) }},
	} {
		if same := Stamp(a, folder); same != last {
			t.Errorf("before %s: the stamp changed by itself", step.what)
		}
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		now := Stamp(a, folder)
		if now == last {
			t.Errorf("%s: the stamp is the same", step.what)
		}
		last = now
	}
}
