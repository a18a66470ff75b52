package fencer

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// setTimeout asks a watchdog device for a timeout, and returns the one that can then be relied on; 0 if there is none.
func setTimeout(device *os.File, d time.Duration) time.Duration {
	_ = unix.IoctlSetPointerInt(int(device.Fd()), unix.WDIOC_SETTIMEOUT, int(d.Seconds())) // the result is read back
	seconds, _ := unix.IoctlGetUint32(int(device.Fd()), unix.WDIOC_GETTIMEOUT)
	driver, err := unix.IoctlGetWatchdogInfo(int(device.Fd()))
	if err != nil {
		return 0
	}
	return resetsWithin(driver, time.Duration(seconds)*time.Second)
}

// resetsWithin returns when a device with that timeout has reset the machine; 0 if it may never do so.
func resetsWithin(driver *unix.WatchdogInfo, timeout time.Duration) time.Duration {
	switch {
	case driver.Options&unix.WDIOF_MAGICCLOSE == 0: // Linux disarms it when the fencer is killed
		return 0
	case driver.Options&unix.WDIOF_ALARMONLY != 0:
		return 0
	case unix.ByteSliceToString(driver.Identity[:]) == "iTCO_wdt": // unless the firmware steps in, it has to expire twice
		return 2 * timeout
	}
	return timeout
}

// lockMemory keeps the pages that this process has used from being dropped.
func lockMemory() error { return unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT) }
