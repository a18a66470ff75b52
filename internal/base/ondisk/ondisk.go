// Package ondisk has the small operations on files that package os lacks.
package ondisk

import (
	"errors"
	"io/fs"
	"os"
)

// Exists reports whether there is a file at path. It follows links, and is false after any error.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Same reports whether both paths lead to one file that exists.
func Same(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// Remove is like os.Remove, but a missing file is no error.
func Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
