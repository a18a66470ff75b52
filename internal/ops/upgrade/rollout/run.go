package rollout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Options says on which master Run works.
type Options struct {
	Layout layout.Layout
	Name   string // of this master; empty: determined from its addresses
	Hactl  string // the path of this binary; podmaster is in the same directory
	// Journaled is called when a part, or a step of it, has begun or is done. Tests kill the process
	// there. nil: not called.
	Journaled func(step, state string)
	Progress  io.Writer
}

// Run does this master's parts for as long as it is next. A part that fails stops the upgrade, and the
// record says why; Run does not return that as an error.
func Run(ctx context.Context, o Options) error {
	cluster, store, err := upgrade.Connect(o.Layout)
	if err != nil {
		return err
	}
	defer store.Close()
	if o.Journaled == nil {
		o.Journaled = func(string, string) {}
	}
	m := &host{Options: o, cluster: cluster}
	unlock, err := lockRollout(ctx, o.Layout.State(), func(why string) { m.say("waiting: %s", why) })
	if err != nil {
		return err
	}
	defer unlock()
	if m.self, err = local.WhoAmI(cluster, o.Name); err != nil {
		return err
	}
	m.spare, m.peers = journal.ReadSpare(o.Layout) != nil, artifacts.PeersOf(o.Layout, cluster, m.self.Name)
	if m.units, err = systemd.New(systemd.Config{}); err != nil {
		return err
	}
	defer m.units.Close()
	r, err := store.Read(ctx)
	if errors.Is(err, upgrade.ErrNone) {
		return nil
	}
	if err != nil {
		return err
	}
	loop := runner{
		Name: m.self.Name, Store: store, Program: r.Program,
		Healthy: m.awaitHealthy, Say: m.say, Record: m.record, Journaled: o.Journaled,
	}
	if r.Kind().OfHactl() {
		loop.Work, err = m.hactl(ctx)
	} else {
		loop.Work = m.kubernetes()
	}
	if err != nil {
		return err
	}
	return loop.Run(ctx)
}

// host is the master that is being upgraded.
type host struct {
	Options
	cluster *config.Cluster
	self    config.Master
	spare   bool // it runs no control-plane components yet
	peers   artifacts.Peers
	units   *systemd.Manager
}

// healthyWithin is how long the cluster may take to recover from the previous master's upgrade.
const healthyWithin = 2 * time.Minute

// awaitHealthy waits until the cluster can spare what the part restarts, and for up to a minute until
// this machine is not overloaded.
func (m *host) awaitHealthy(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	ctx, cancel := pressure.WithTimeout(ctx, healthyWithin)
	defer cancel()
	began, said := time.Now(), false
	return steps.Wait{Every: time.Second, Adaptive: true}.Until(ctx, func(ctx context.Context) (string, error) {
		report, err := api.ClusterReport(ctx, m.cluster, m.Layout)
		if err != nil {
			return "", err
		}
		obstacles := Obstacles(report, r, m.self.Name, part)
		if err := m.checkNotLocked(); err != nil {
			obstacles = append(obstacles, err.Error())
		}
		busy := pressure.Postpone(began)
		if busy != nil && !said {
			said = true
			m.say("%s: waits until this machine is less busy, or a minute has passed: %v", m.self.Name, busy)
		}
		if busy != nil && len(obstacles) == 0 {
			return busy.Error(), nil
		}
		return strings.Join(obstacles, "; "), nil
	})
}

// checkNotLocked returns an error while a user's command changes this machine.
func (m *host) checkNotLocked() error {
	unlock, err := steps.Lock(m.Layout.State())
	if err == nil {
		unlock()
	}
	return err
}

func (m *host) say(format string, args ...any) { steps.Say(m.Progress, format, args...) }

func (m *host) record(ev event.Event) {
	ev.Master, ev.Time = m.self.Name, time.Now().UTC()
	if err := event.Append(m.Layout.EventsFile(), ev); err != nil {
		m.say("an event is lost: %v", err)
	}
}

// lockRollout returns when no other process works on this master's part, and keeps others away until
// unlock is called or this process ends. Otherwise one of them could return to the old version while
// another still changes to the new one. It calls say once if it has to wait.
func lockRollout(ctx context.Context, stateDir string, say func(why string)) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, layout.UpgradeLockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock this master's part of the upgrade: %w", err)
	}
	waiting := func() { say("another process does this master's part of the upgrade") }
	if err := flock.Poll(ctx, f, time.Second, waiting); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), f.Close())
	}
	return func() { flock.Release(f) }, nil
}
