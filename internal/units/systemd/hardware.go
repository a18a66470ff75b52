package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// hardwareWatchdogFile is the drop-in that makes systemd arm the hardware watchdog at each boot.
const hardwareWatchdogFile = "/etc/systemd/system.conf.d/50-hactl-watchdog.conf"

// Timeouts of the hardware watchdog.
const (
	// runtimeWatchdog is how long systemd may hang before the host is reset, if the device allows it.
	// systemd feeds the device at half this interval, and not while it reloads its units, which can take
	// an overloaded machine half a minute.
	runtimeWatchdog = 2 * time.Minute
	// mediumWatchdog is for a device that refuses that, and does not tell its limit.
	mediumWatchdog = 30 * time.Second
	// smallWatchdog fits small boards: a Raspberry Pi's device counts to 15 s.
	smallWatchdog = 15 * time.Second
	// minWatchdog is the least that is armed. With less, a host that is only slow would be reset.
	minWatchdog = 10 * time.Second
	// rebootWatchdog is how long a shutdown may take.
	rebootWatchdog = 5 * time.Minute
)

// hardwareWatchdog is a host's watchdog device. Only systemd ever opens it, because opening it
// starts the countdown. Everything else is read from sysfs, or asked of systemd.
type hardwareWatchdog struct {
	root  string                                   // empty, except in tests
	get   func(property string) (uint64, error)    // asks systemd
	apply func(runtimeTimeout time.Duration) error // tells systemd, until the next boot
}

func (m *Manager) hardwareWatchdog(ctx context.Context) hardwareWatchdog {
	return hardwareWatchdog{
		get: func(property string) (uint64, error) {
			conn, err := m.bus(ctx)
			if err != nil {
				return 0, err
			}
			text, err := conn.GetManagerPropertyContext(ctx, property)
			if err != nil {
				return 0, err
			}
			return strconv.ParseUint(strings.TrimPrefix(text, "@t "), 10, 64)
		},
		apply: func(d time.Duration) error {
			return setManagerProperty(ctx, "RuntimeWatchdogUSec", uint64(d.Microseconds()))
		},
	}
}

// UseHardwareWatchdog lets the hardware watchdog, if there is one, reset the host when systemd
// hangs, from now on and after each boot. It does not change a watchdog that somebody else has
// set up. It returns a description of what it did, or an empty string if it did nothing.
func (m *Manager) UseHardwareWatchdog(ctx context.Context) (string, error) {
	if has, err := hasDevice("/dev/watchdog0", "/dev/watchdog"); err != nil || !has {
		return "", err
	}
	return m.hardwareWatchdog(ctx).use()
}

func (w hardwareWatchdog) use() (string, error) {
	if due, err := w.due(); err != nil || !due {
		return "", err
	}
	name := "the hardware watchdog"
	if identity := w.attribute("identity"); identity != "" {
		name += " (" + identity + ")"
	}
	timeouts, limit := w.timeouts()
	if len(timeouts) == 0 {
		return fmt.Sprintf("warning: %s is not used, because it waits for %v at most", name, limit), nil
	}
	for _, timeout := range timeouts {
		when := ""
		if w.apply(timeout) != nil {
			timeout, when = timeouts[len(timeouts)-1], ", from its next boot on"
		} else if armed, known := w.armed(); known && !armed {
			continue
		} else if rounded := w.seconds("timeout"); rounded > 0 {
			timeout = rounded
		}
		err := atomicfile.MkdirWrite(filepath.Join(w.root, hardwareWatchdogFile), renderHardwareWatchdog(timeout, limit), 0o644, 0o755)
		return fmt.Sprintf("%s resets this host when systemd hangs for %v%s", name, timeout, when), err
	}
	return "warning: " + name + " is not used, because systemd could not arm it: journalctl -b _PID=1 --grep atchdog", w.apply(0)
}

// due reports whether the watchdog is to be armed: nobody uses it, or it has refused the timeout in
// hactl's drop-in. An administrator may have overridden that drop-in to turn it off.
func (w hardwareWatchdog) due() (bool, error) {
	configured, err := w.get("RuntimeWatchdogUSec")
	if err != nil {
		return false, fmt.Errorf("ask for systemd's watchdog: %w", err)
	}
	armed, known := w.armed()
	_, err = os.Stat(filepath.Join(w.root, hardwareWatchdogFile))
	if errors.Is(err, fs.ErrNotExist) {
		return configured == 0 && !armed, nil
	}
	return err == nil && configured != 0 && known && !armed, err
}

// timeouts returns the timeouts to try, and the device's limit; 0: it has none, or does not tell.
// Linux shows the limit from 5.14 on, if it was built with CONFIG_WATCHDOG_SYSFS.
func (w hardwareWatchdog) timeouts() (try []time.Duration, limit time.Duration) {
	if w.attribute("max_timeout") == "" {
		return []time.Duration{runtimeWatchdog, mediumWatchdog, smallWatchdog}, 0
	}
	timeout := max(runtimeWatchdog, w.seconds("min_timeout"))
	limit = w.seconds("max_timeout")
	if limit > 0 {
		timeout = min(timeout, limit)
	}
	if timeout < minWatchdog {
		return nil, limit
	}
	return []time.Duration{timeout}, limit
}

// armed reports whether the device counts down, if the kernel or systemd tells. systemd accepts any
// timeout over D-Bus, and only logs that the device has refused it.
func (w hardwareWatchdog) armed() (armed, known bool) {
	if state := w.attribute("state"); state != "" {
		return state == "active", true
	}
	pinged, err := w.get("WatchdogLastPingTimestampMonotonic")
	return err == nil && pinged != 0 && pinged != math.MaxUint64, err == nil
}

// attribute returns one of the device's attributes in sysfs; empty if it has none of that name.
func (w hardwareWatchdog) attribute(name string) string {
	text, _ := os.ReadFile(filepath.Join(w.root, "/sys/class/watchdog/watchdog0", name))
	return strings.TrimSpace(string(text))
}

func (w hardwareWatchdog) seconds(attribute string) time.Duration {
	n, _ := strconv.ParseUint(w.attribute(attribute), 10, 32)
	return time.Duration(n) * time.Second
}

// renderHardwareWatchdog returns the drop-in. A device that cannot wait for a whole shutdown does not
// watch it, since it would reset the host while its disks are being written.
func renderHardwareWatchdog(timeout, limit time.Duration) []byte {
	reboot := rebootWatchdog
	if limit > 0 && limit < reboot {
		reboot = 0
	}
	return fmt.Appendf(nil, "# %s\n\n[Manager]\nRuntimeWatchdogSec=%s\nRebootWatchdogSec=%s\n", rendered, seconds(timeout), seconds(reboot))
}

// LeaveHardwareWatchdog removes what UseHardwareWatchdog wrote. It does not change what others
// have set up.
func (m *Manager) LeaveHardwareWatchdog(ctx context.Context) error {
	err := os.Remove(hardwareWatchdogFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_ = m.hardwareWatchdog(ctx).apply(0) // otherwise it would apply until the next boot
	return nil
}

func hasDevice(paths ...string) (bool, error) {
	for _, p := range paths {
		fi, err := os.Stat(p)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return false, fmt.Errorf("look for a hardware watchdog: %w", err)
		case fi.Mode()&fs.ModeCharDevice != 0:
			return true, nil
		}
	}
	return false, nil
}
