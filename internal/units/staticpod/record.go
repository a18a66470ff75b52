package staticpod

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
)

// A wrapper keeps the PID of its pod's process in a record, which only counts while it is locked.

// newRecord returns an empty, locked record.
func newRecord(dir string) (*os.File, error) {
	path := filepath.Join(dir, recordFile)
	if err := ondisk.Remove(path); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := flock.Lock(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Process returns whether the named pod has a wrapper, and the PID of its program; 0: it does not run.
func Process(l layout.Layout, name string) (pid int, wanted bool) {
	f, err := os.Open(filepath.Join(runtimeDir(l, name), recordFile))
	if err != nil {
		return 0, false
	}
	defer f.Close()
	if !flock.Held(f) {
		return 0, false
	}
	text, _ := io.ReadAll(f)
	pid, _ = strconv.Atoi(string(text)) // it is empty until the program starts
	return pid, true
}

// Sweep removes the manifests that killed wrappers have left for the named pods.
func Sweep(l layout.Layout, names ...string) error {
	var errs []error
	for _, name := range names {
		if _, wanted := Process(l, name); !wanted {
			errs = append(errs, ondisk.Remove(manifestFile(l, name)))
		}
	}
	return errors.Join(errs...)
}
