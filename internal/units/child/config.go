package child

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/units"
)

// Defaults for zero fields of units.Unit and Config.
const (
	DefaultAfterTimeout = 20 * time.Second
	DefaultStartTimeout = 90 * time.Second // systemd's DefaultTimeoutStartSec
	DefaultStopTimeout  = 90 * time.Second // systemd's DefaultTimeoutStopSec
	DefaultMaxLog       = 64 << 20
	// stableAfter is how long a process must have run until the pauses before restarts begin anew.
	stableAfter = 10 * time.Second
	killGrace   = 10 * time.Second // for the kernel to end a killed process
)

// maxSocketPath is the maximum length of a Unix socket's path.
const maxSocketPath = 107

// Config describes what a Supervisor runs.
type Config struct {
	// Units are started in the order given by their After fields.
	Units []units.Unit
	// Socket is the absolute path of the control socket. Socket + ".lock" is locked while the
	// supervisor runs.
	Socket string
	// NotifySocket is the absolute path of the socket for sd_notify messages.
	NotifySocket string
	Logger       *slog.Logger // nil: nothing is logged
	// MaxLog is the size in bytes at which a unit's log file is renamed to NAME.1 when the unit
	// starts. The default is 64 MiB.
	MaxLog int64
	// Restart determines the pauses before restarts. By default they start at 100ms and double up
	// to 5s.
	Restart backoff.Backoff
}

var unitName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9:_.@-]*$`)

// validate sets the defaults, and returns all errors.
func (c *Config) validate() error {
	var errs []error
	for what, path := range map[string]string{"socket": c.Socket, "notifySocket": c.NotifySocket} {
		switch {
		case !filepath.IsAbs(path):
			errs = append(errs, fmt.Errorf("%s: %q is not an absolute path", what, path))
		case len(path) > maxSocketPath:
			errs = append(errs, fmt.Errorf("%s: %s has %d characters, but a socket's path can have at most %d: use a directory with a shorter path",
				what, path, len(path), maxSocketPath))
		}
	}
	if c.Socket != "" && c.Socket == c.NotifySocket {
		errs = append(errs, fmt.Errorf("notifySocket: %s is also the control socket", c.Socket))
	}
	if c.MaxLog <= 0 {
		c.MaxLog = DefaultMaxLog
	}
	if c.Restart.Max <= 0 {
		c.Restart.Max = 5 * time.Second
	}
	c.Units = slices.Clone(c.Units)
	return errors.Join(append(errs, validateUnits(c.Units))...)
}

// validateUnits sets the units' defaults, and returns all errors.
func validateUnits(all []units.Unit) error {
	var errs []error
	fault := func(u units.Unit, format string, args ...any) {
		errs = append(errs, fmt.Errorf("unit %q: %w", u.Name, fmt.Errorf(format, args...)))
	}
	names := map[string]bool{}
	for i := range all {
		u := &all[i]
		if !unitName.MatchString(u.Name) {
			fault(*u, "not a unit's name")
		}
		if names[u.Name] {
			fault(*u, "given twice")
		}
		names[u.Name] = true
		if len(u.Exec) == 0 || !filepath.IsAbs(u.Exec[0]) {
			fault(*u, "exec: %q does not begin with an absolute path", u.Exec)
		}
		for _, kv := range u.Env {
			if k, _, ok := strings.Cut(kv, "="); !ok || k == "" || strings.ContainsRune(kv, 0) {
				fault(*u, "env: %q is not KEY=value", kv)
			}
		}
		if u.LogFile != "" && !filepath.IsAbs(u.LogFile) {
			fault(*u, "logFile: %q is not an absolute path", u.LogFile)
		}
		for what, d := range map[string]*time.Duration{
			"watchdogSec": &u.WatchdogSec, "afterTimeout": &u.AfterTimeout, "startTimeout": &u.StartTimeout, "stopTimeout": &u.StopTimeout,
		} {
			if *d < 0 {
				fault(*u, "%s: %v is negative", what, *d)
			}
		}
		u.AfterTimeout = cmp.Or(u.AfterTimeout, DefaultAfterTimeout)
		u.StartTimeout = cmp.Or(u.StartTimeout, DefaultStartTimeout)
		u.StopTimeout = cmp.Or(u.StopTimeout, DefaultStopTimeout)
	}
	for _, u := range all {
		for _, a := range u.After {
			if !names[a] {
				fault(u, "after: no unit %q", a)
			}
		}
	}
	if cycle := findCycle(all); cycle != nil {
		errs = append(errs, fmt.Errorf("after: each waits for the next: %s", strings.Join(cycle, " → ")))
	}
	return errors.Join(errs...)
}

// findCycle returns the names along a cycle of After fields, with the first one repeated at the
// end, or nil if there is no cycle.
func findCycle(units []units.Unit) []string {
	after := map[string][]string{}
	for _, u := range units {
		after[u.Name] = u.After
	}
	visited := map[string]bool{}
	var visit func(path []string, name string) []string
	visit = func(path []string, name string) []string {
		if i := slices.Index(path, name); i >= 0 {
			return append(path[i:], name)
		}
		if visited[name] {
			return nil
		}
		visited[name] = true
		for _, a := range after[name] {
			if c := visit(append(path, name), a); c != nil {
				return c
			}
		}
		return nil
	}
	for _, u := range units {
		if c := visit(nil, u.Name); c != nil {
			return c
		}
	}
	return nil
}
