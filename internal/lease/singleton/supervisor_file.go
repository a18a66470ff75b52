package singleton

import (
	"errors"
	"io/fs"
	"os"
)

// guardFile is the path of a file that exists while the lock is held: a manifest, whose pod
// kubelet runs.
type guardFile string

func (f guardFile) kill() error {
	if err := os.Remove(string(f)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
