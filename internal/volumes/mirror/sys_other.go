//go:build !linux

package mirror

import (
	"errors"
	"os"
)

func reflink(_, _ *os.File, _, _ int64) error { return errors.ErrUnsupported }

func writeBack(_ *os.File, _, _ int64) error { return errors.ErrUnsupported }

// SyncDisk only works on Linux.
func SyncDisk(string) error { return errors.ErrUnsupported }
