//go:build !linux

package fencer

import (
	"errors"
	"os"
	"time"
)

func setTimeout(*os.File, time.Duration) time.Duration { return 0 }

func lockMemory() error { return errors.ErrUnsupported }
