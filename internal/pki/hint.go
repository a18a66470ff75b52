package pki

import (
	"errors"
	"io/fs"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// WithHint adds the next command to type to an error that says that the keys are missing or
// unreadable. It returns other errors, and nil, unchanged.
func WithHint(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("sudo hactl …: only root can read the keys")
	case errors.Is(err, fs.ErrNotExist):
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("is this a master? hactl bootstrap creates them; for a master of hactl dev, use --root DIR")
	}
	return err
}
