package fencer

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
)

// maxReset is the longest timeout that is used. The masters wait for it, and softdog is quicker.
const maxReset = 10 * time.Second

// watchdog is a device that resets the machine unless it is fed.
type watchdog struct {
	file    *os.File
	timeout time.Duration // from the last feeding to the reset, at most
}

// openWatchdog arms the first device that nobody else has, that can be disarmed again, and whose timeout can be from
// want to maxReset. It returns nil if there is none. On a master, systemd has the hardware's, and softdog's is left.
func openWatchdog(l layout.Layout, want time.Duration) *watchdog {
	paths, _ := filepath.Glob(l.Under("/dev/watchdog[0-9]*")) // the pattern is valid
	for _, path := range paths {
		if text, _ := os.ReadFile(l.Under("/sys/class/watchdog/" + filepath.Base(path) + "/nowayout")); strings.TrimSpace(string(text)) == "1" {
			continue
		}
		file, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			continue
		}
		w := &watchdog{file, want}
		// In a container there is no device, and whoever reads a named pipe in its place has to do its work.
		if fi, err := file.Stat(); err != nil || fi.Mode()&fs.ModeNamedPipe == 0 {
			w.timeout = setTimeout(file, want)
		}
		if w.timeout >= want && w.timeout <= maxReset {
			w.feed()
			return w
		}
		_ = w.close() // nothing else could disarm it
	}
	return nil
}

func (w *watchdog) feed() { _, _ = w.file.WriteString(".") } // a failure leads to a reset, which is safe

// close disarms the device, with the character that Linux wants for that.
func (w *watchdog) close() error {
	if w == nil {
		return nil
	}
	_, err := w.file.WriteString("V")
	return errors.Join(err, w.file.Close())
}
