package fencer

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyASureResetCounts(t *testing.T) {
	const usual = unix.WDIOF_SETTIMEOUT | unix.WDIOF_KEEPALIVEPING | unix.WDIOF_MAGICCLOSE
	for _, c := range []struct {
		name          string
		options       uint32
		timeout, want time.Duration
	}{
		{"Software Watchdog", usual, 4 * time.Second, 4 * time.Second},
		{"rounds up", usual, 6 * time.Second, 6 * time.Second},
		{"iTCO_wdt", usual, 4 * time.Second, 8 * time.Second},
		{"stops when it is closed", usual &^ unix.WDIOF_MAGICCLOSE, 4 * time.Second, 0},
		{"only raises an alarm", usual | unix.WDIOF_ALARMONLY, 4 * time.Second, 0},
	} {
		driver := unix.WatchdogInfo{Options: c.options}
		copy(driver.Identity[:], c.name)
		if got := resetsWithin(&driver, c.timeout); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
