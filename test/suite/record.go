package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// record is the directory for one state of the source. It has a log for each test that was run, and
// a file with the duration of each that passed.
type record string

func (r record) file(t test, suffix string) string {
	return filepath.Join(string(r), t.pkg, t.name+suffix)
}

func (r record) passed(t test) (took time.Duration, ok bool) {
	text, err := os.ReadFile(r.file(t, ".passed"))
	if err == nil {
		took, err = time.ParseDuration(string(text))
	}
	return took, err == nil
}

func (r record) pass(t test, took time.Duration) error {
	return atomicfile.Write(r.file(t, ".passed"), []byte(took.String()), 0o644)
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
