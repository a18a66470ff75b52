package keys

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/process"
)

// restartTime is how long it may take to restart a unit: an API server first finishes its
// requests.
const restartTime = 5 * time.Minute

// restartOutdated restarts, one after the other, those units that started before one of the
// files in the PKI directory changed: they only read these files when they start. No
// other master restarts anything at the same time, and the cluster keeps its quorum and a ready
// API server unless it is too small for that.
func (r *Rotations) restartOutdated(ctx context.Context, files []string, all ...string) error {
	changed, err := r.lastChange(files)
	if err != nil {
		return err
	}
	states, err := r.Manager.Units(ctx)
	if err != nil {
		return err
	}
	for _, unit := range all {
		at := slices.IndexFunc(states, func(s units.State) bool { return s.Name == unit })
		if at < 0 || states[at].MainPID == 0 {
			continue // it is not running, and will read them when it starts
		}
		began, err := process.Started(states[at].MainPID)
		if err == nil && began.After(changed) {
			continue
		}
		if err := r.restartUnit(ctx, unit, changed); err != nil {
			return err
		}
	}
	return nil
}

// restartSingletons makes the programs of singletons read the files again. It leaves a podmaster alone
// that runs none, or one that is new enough. So a singleton moves only if it must, another master takes over
// immediately, and no lock is needed. It serves no clients, so an overloaded machine need not wait.
func (r *Rotations) restartSingletons(ctx context.Context, files []string, names ...string) error {
	changed, err := r.lastChange(files)
	if err != nil {
		return err
	}
	states, err := r.Manager.Units(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, restartTime)
	defer cancel()
	for _, s := range states {
		name, is := strings.CutPrefix(s.Name, master.Podmaster)
		if !is || !slices.Contains(names, name) || s.MainPID == 0 {
			continue
		}
		// podmaster has children only while it runs the program.
		if began, err := process.ChildStarted(s.MainPID); err == nil && (began.IsZero() || began.After(changed)) {
			continue
		}
		if err := r.Manager.Restart(ctx, s.Name, false); err != nil {
			return fmt.Errorf("restart %s: %w", s.Name, err)
		}
	}
	return nil
}

// lastChange is when the last of the files was written.
func (r *Rotations) lastChange(files []string) (last time.Time, err error) {
	for _, name := range files {
		file := filepath.Join(r.Layout.PKI(), filepath.FromSlash(name))
		fi, err := os.Stat(file)
		if err != nil {
			return last, err
		}
		at := fi.ModTime()
		if now := time.Now(); at.After(now) { // the clock was set back; otherwise every process would seem too old
			if err := os.Chtimes(file, now, now); err != nil {
				return last, err
			}
			at = now
		}
		if at.After(last) {
			last = at
		}
	}
	return last, nil
}

// lockWait is how long to wait for another master's restart before the user is told.
const lockWait = 5 * time.Second

// restartUnit restarts a unit. since is when the restart became due.
func (r *Rotations) restartUnit(ctx context.Context, unit string, since time.Time) error {
	lock, err := restart.TryFor(ctx, r.Etcd, lockWait)
	if err != nil {
		return fmt.Errorf("%s has to be restarted: %w", unit, err)
	}
	defer lock.Release()
	if pressure.Postpone(ctx, since) != nil {
		return fmt.Errorf("%s has to be restarted, once this machine is less busy or a minute has passed", unit)
	}
	if err := r.Safety.May(ctx, restart.PartOf(unit), restart.Planned); err != nil {
		return fmt.Errorf("%s has to be restarted: %w", unit, err)
	}
	ctx, cancel := context.WithTimeout(ctx, restartTime)
	defer cancel()
	if err := r.Manager.Restart(ctx, unit, false); err != nil {
		return fmt.Errorf("restart %s: %w", unit, err)
	}
	for unit == master.APIServer && r.Probes.APIServerReady(ctx) != nil { // the next master waits for this one
		if !sleep.For(ctx, 200*time.Millisecond) {
			return errors.New("kube-apiserver is not ready after its restart")
		}
	}
	return nil
}
