package systemd

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
)

// board is a host with a watchdog device, and a systemd that arms it as the real one does.
type board struct {
	limit      time.Duration     // the device refuses more
	sysfs      map[string]string // nil: the kernel has no CONFIG_WATCHDOG_SYSFS
	configured time.Duration     // systemd's RuntimeWatchdogUSec
	armed      time.Duration
	readOnly   bool   // systemd does not let the property be set
	dropIn     string // empty: none
}

func (b *board) use(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	write := func(path, text string) {
		must.Do(t, atomicfile.MkdirWrite(filepath.Join(root, path), []byte(text), 0o644, 0o755))
	}
	show := func() {
		if b.sysfs == nil {
			return
		}
		b.sysfs["state"] = "inactive"
		if b.armed > 0 {
			b.sysfs["state"], b.sysfs["timeout"] = "active", seconds(b.armed)
		}
		for name, text := range b.sysfs {
			write("sys/class/watchdog/watchdog0/"+name, text+"\n")
		}
	}
	if show(); b.dropIn != "" {
		write(hardwareWatchdogFile, b.dropIn)
	}
	said, err := hardwareWatchdog{
		root: root,
		get: func(property string) (uint64, error) {
			switch {
			case property == "RuntimeWatchdogUSec":
				return uint64(b.configured.Microseconds()), nil
			case b.armed > 0:
				return 12345, nil
			}
			return math.MaxUint64, nil
		},
		apply: func(d time.Duration) error {
			if b.readOnly {
				return errors.New("access denied")
			}
			if b.configured, b.armed = d, d; d > b.limit {
				b.armed = 0
			}
			show()
			return nil
		},
	}.use()
	must.Do(t, err)
	text, _ := os.ReadFile(filepath.Join(root, hardwareWatchdogFile))
	b.dropIn = string(text)
	return said
}

func TestHardwareWatchdog(t *testing.T) {
	const s = time.Second
	dropIn := func(runtime, reboot string) string {
		return "# Rendered by hactl; changes are lost.\n\n[Manager]\nRuntimeWatchdogSec=" + runtime + "\nRebootWatchdogSec=" + reboot + "\n"
	}
	limits := func(least, most string) map[string]string {
		return map[string]string{"identity": "timer", "min_timeout": least, "max_timeout": most}
	}
	usual, older := dropIn("120", "300"), dropIn("30", "300")
	for name, c := range map[string]struct {
		board        board
		armed        time.Duration
		dropIn, says string
	}{
		"a server":                 {board{limit: 2046 * s, sysfs: limits("1", "2046")}, 120 * s, usual, "watchdog (timer) resets this host when systemd hangs for 2m0s"},
		"a Raspberry Pi":           {board{limit: 15 * s, sysfs: limits("1", "15")}, 15 * s, dropIn("15", "0"), "hangs for 15s"},
		"the kernel extends it":    {board{limit: time.Hour, sysfs: limits("1", "0")}, 120 * s, usual, "hangs for 2m0s"},
		"a device of minutes":      {board{limit: time.Hour, sysfs: limits("180", "3600")}, 180 * s, dropIn("180", "300"), "hangs for 3m0s"},
		"too short":                {board{limit: 8 * s, sysfs: limits("1", "8")}, 0, "", "not used, because it waits for 8s at most"},
		"an old kernel":            {board{limit: 15 * s, sysfs: map[string]string{}}, 15 * s, dropIn("15", "300"), "hangs for 15s"},
		"no sysfs, a server":       {board{limit: time.Hour}, 120 * s, usual, "hangs for 2m0s"},
		"no sysfs, one minute":     {board{limit: time.Minute}, 30 * s, older, "hangs for 30s"},
		"no sysfs, a Pi":           {board{limit: 15 * s}, 15 * s, dropIn("15", "300"), "hangs for 15s"},
		"it refuses everything":    {board{}, 0, "", "could not arm it"},
		"only from the next boot":  {board{limit: 15 * s, readOnly: true}, 0, dropIn("15", "300"), "for 15s, from its next boot on"},
		"somebody's systemd.conf":  {board{limit: time.Hour, configured: 90 * s, armed: 90 * s}, 90 * s, "", ""},
		"a watchdog daemon":        {board{limit: time.Hour, sysfs: limits("1", "0"), armed: 60 * s}, 60 * s, "", ""},
		"ours":                     {board{limit: time.Hour, configured: 30 * s, armed: 30 * s, dropIn: older}, 30 * s, older, ""},
		"ours, turned off":         {board{limit: time.Hour, dropIn: usual}, 0, usual, ""},
		"an older release's on Pi": {board{limit: 15 * s, sysfs: limits("1", "15"), configured: 30 * s, dropIn: older}, 15 * s, dropIn("15", "0"), "hangs for 15s"},
	} {
		b := c.board
		said := b.use(t)
		if b.armed != c.armed || b.dropIn != c.dropIn || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
			t.Errorf("%s: armed %v, wrote %q, said %q; want %v, %q, %q", name, b.armed, b.dropIn, said, c.armed, c.dropIn, c.says)
		}
		if again := b.use(t); c.armed > 0 && again != "" {
			t.Errorf("%s: the second run said %q", name, again)
		}
	}
}
