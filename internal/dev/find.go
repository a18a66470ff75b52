package dev

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/hactl/hactl/internal/config/layout"
)

// Find returns the dev cluster in dir if it is the only cluster that a command on this machine can
// mean; otherwise nil. A machine that is or was a real master or worker has none: a command that
// was meant for the real cluster must fail, and not report on or change another one.
func Find(machine layout.Layout, dir string) *Directory {
	if IsReal(machine) {
		return nil
	}
	f, err := Open(dir)
	if err != nil || f.Info.Masters < 1 {
		return nil
	}
	return f
}

// IsReal reports whether a machine is or was a real master or worker.
func IsReal(machine layout.Layout) bool {
	// hactl reset keeps the configuration, the token and the logs.
	for _, trace := range []string{machine.ConfigFile(), machine.TokenFile(), machine.State(), machine.Run(), machine.Logs(), machine.Kubernetes()} {
		if _, err := os.Lstat(trace); !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}

// Pick returns the master on which a command acts: the named one or, without a name, the first that
// runs, or else the first.
func (f *Directory) Pick(ctx context.Context, name string) (string, error) {
	if name != "" {
		return name, f.host(name)
	}
	running, _ := f.filterHosts(ctx, f.MasterNames(), true) // one that cannot be asked is no good choice either
	return slices.Concat(running, f.MasterNames())[0], nil
}
