package fencer

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// setTimeout asks a watchdog device for a timeout, and returns the one that it then has; 0 if it does not say.
func setTimeout(device *os.File, d time.Duration) time.Duration {
	_ = unix.IoctlSetPointerInt(int(device.Fd()), unix.WDIOC_SETTIMEOUT, int(d.Seconds())) // the result is read back
	seconds, _ := unix.IoctlGetUint32(int(device.Fd()), unix.WDIOC_GETTIMEOUT)
	return time.Duration(seconds) * time.Second
}

// lockMemory keeps the pages that this process has used from being dropped.
func lockMemory() error { return unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT) }
