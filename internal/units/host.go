package units

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/config/layout"
)

// Host is what runs the units of one machine. It is a Manager that can also install and remove
// units; daemons only need the Manager.
//
// Each host has its own file format, which callers treat as opaque: they Render a Plan, and
// Install the result. Files and units are named as in systemd, and the suffix ".service" is
// optional. Starting a Plan's Target starts all of its units, without waiting for them.
type Host interface {
	Manager
	// State returns the state of one unit, or ErrNoUnit if it is not installed.
	State(ctx context.Context, unit string) (State, error)
	// Reload tells a unit to load its changed configuration, without waiting for the result. It
	// returns errors.ErrUnsupported if the host cannot do that.
	Reload(ctx context.Context, unit string) error

	// Render returns the files that make this host run p, in starting order.
	Render(ctx context.Context, p Plan) ([]File, error)
	// Outdated lists the files in want that are missing or differ, by name.
	Outdated(want map[string][]byte) ([]string, error)
	// Installed returns the file with that name, or nil if there is none.
	Installed(name string) ([]byte, error)
	// Rendered lists the installed files that hactl wrote, by name.
	Rendered() ([]string, error)
	// Install writes the files. It neither enables, starts nor restarts units.
	Install(ctx context.Context, want map[string][]byte) error
	// Enable makes units start at boot, and Disable undoes that.
	Enable(ctx context.Context, names ...string) error
	Disable(ctx context.Context, names ...string) error
	// Remove disables units, which must be stopped, and deletes their files.
	Remove(ctx context.Context, names ...string) error
}

// Plan is everything that a machine runs, independent of its Host.
type Plan struct {
	Layout      layout.Layout
	Target      string // the name under which the services start together; empty: none
	Description string // of the target
	// Only lists the services that the target starts; empty: all.
	Only     []string
	Services []Service // in starting order
}

// Service is a Unit with what a host needs to confine and replace it. A host ignores what it does
// not support.
type Service struct {
	Unit
	// Prepare is a command that runs before each start, unconfined.
	Prepare []string
	// Writes, Reads and Hidden are paths from the configuration that the service must be able to
	// write, must be able to read, and must not see unless its command line names them.
	Writes, Reads, Hidden []string
	// Opens lists more files that it reads, and Creates files that it creates, where a final * stands for any ending.
	Opens, Creates []string
	// Root says that it cannot work as a user of its own.
	Root bool
	// Key is a file that only its main process may read. If its options or its environment name the file, a host
	// may pass it as standard input, and name that instead.
	Key string
	// Trusted says that it is a user's singleton which may control the machine and use admin.conf.
	Trusted bool
	// Plugins says that it connects to sockets which the administrator's programs create in /run.
	Plugins bool
	// Socket has addresses that the host keeps open while the service restarts; nil: none.
	Socket *Socket
	// Fingerprint identifies what the process reads only when it starts. If it changes, so does
	// the service's file.
	Fingerprint string
}

// Socket is a set of listening addresses, each as IP:PORT.
type Socket struct {
	Description string
	Addresses   []string
}

// File is the definition of a unit in its host's format.
type File struct {
	Name string
	Text []byte
}

// ByName returns the contents of files, as Host.Install takes them.
func ByName(files []File) map[string][]byte {
	all := make(map[string][]byte, len(files))
	for _, f := range files {
		all[f.Name] = f.Text
	}
	return all
}

// Outdated implements Host.Outdated, given the host's Installed.
func Outdated(want map[string][]byte, installed func(name string) ([]byte, error)) (names []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		have, err := installed(name)
		if err != nil {
			return nil, err
		}
		if have == nil || !bytes.Equal(have, want[name]) {
			names = append(names, name)
		}
	}
	return names, nil
}

// StopInstalled stops units one after the other, and skips those that are not installed.
func StopInstalled(ctx context.Context, m Manager, names ...string) error {
	for _, name := range names {
		if err := m.Stop(ctx, name); err != nil && !errors.Is(err, ErrNoUnit) {
			return err
		}
	}
	return nil
}
