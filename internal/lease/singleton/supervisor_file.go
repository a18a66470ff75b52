package singleton

import (
	"errors"
	"io/fs"
	"os"
)

// supervisedFile is the path of a file that exists while the lock is held: a manifest, whose pod
// kubelet runs.
type supervisedFile string

func (f supervisedFile) kill() error {
	if err := os.Remove(string(f)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
