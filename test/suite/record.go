package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// record has a directory for each test. For each key with which the test was run, that has a log and,
// if it passed, a file with the duration. The file "took" has the last duration, whatever the key.
type record struct {
	dir  string
	keys map[test]string
}

func (r record) file(t test, suffix string) string {
	return filepath.Join(r.dir, t.pkg, t.name, r.keys[t]+suffix)
}

func (r record) lastFile(t test) string { return filepath.Join(r.dir, t.pkg, t.name, "took") }

func (r record) passed(t test) (took time.Duration, ok bool) {
	return readDuration(r.file(t, ".passed"))
}

func readDuration(file string) (took time.Duration, ok bool) {
	text, err := os.ReadFile(file)
	if err == nil {
		took, err = time.ParseDuration(string(text))
	}
	return took, err == nil
}

func (r record) ran(t test, took time.Duration) error {
	return atomicfile.Write(r.lastFile(t), []byte(took.String()), 0o644)
}

func (r record) pass(t test, took time.Duration) error {
	return errors.Join(r.ran(t, took), atomicfile.Write(r.file(t, ".passed"), []byte(took.String()), 0o644))
}

func (r record) forget(tests []test) error {
	for _, t := range tests {
		if err := os.Remove(r.file(t, ".passed")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// log begins a test's log anew.
func (r record) log(t test) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(r.file(t, ".log")), 0o755); err != nil {
		return nil, err
	}
	return os.Create(r.file(t, ".log"))
}
