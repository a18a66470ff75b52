package converge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/process"
)

const (
	// restartTime is how long it may take to restart a unit: an API server first finishes its requests.
	restartTime = 5 * time.Minute
	// atOnceTime is how long to wait for units that may become active only when other masters have been renewed.
	// Their restarts go on afterwards.
	atOnceTime = 30 * time.Second
)

// Processes are those of a master whose keys have been replaced. Its unit files stay as they are, and the time
// at which a process started shows whether the process is outdated. So no journal is needed, and no command is locked out.
type Processes struct {
	Manager        units.Manager
	Etcd           *clientv3.Client // for the restart lock
	Safety         *restart.Probes  // decides whether the cluster can do without a unit
	APIServerReady health.Check
	Logger         *slog.Logger
}

// Fresh is a wanted state of processes that only read a file when they start: they have started since the file changed.
// A unit that is not running is left alone.
type Fresh struct {
	Since time.Time
	// Units are restarted in this order, each in its turn.
	Units []string
	// Singletons are restarted only where their program runs, so that a singleton moves only if it must. They need no turn:
	// they serve no clients, and another master takes over immediately.
	Singletons []string
	// Broken are units that cannot make or accept a connection with what they have read. They are restarted together,
	// and without a turn: the cluster loses nothing, and nobody could be asked.
	Broken []string
}

// Converge restarts the processes that are not as fresh as wanted. If the cluster cannot spare a process now, the error
// says why, and the caller tries again later.
func (p Processes) Converge(ctx context.Context, want Fresh) error {
	states, err := p.Manager.Units(ctx)
	if err != nil {
		return err
	}
	pids := map[string]int{}
	for _, s := range states {
		pids[s.Name] = s.MainPID
	}
	p.restartAtOnce(ctx, slices.DeleteFunc(slices.Clone(want.Broken), func(unit string) bool {
		began, err := process.Started(pids[unit])
		return err != nil || began.After(want.Since)
	}))
	for _, unit := range want.Units {
		if want.outdates(pids[unit], process.Started) {
			if err := p.restartInTurn(ctx, unit, want.Since); err != nil {
				return err
			}
		}
	}
	for _, name := range want.Singletons {
		// podmaster has children only while it runs the program.
		if unit := master.Podmaster + name; want.outdates(pids[unit], process.ChildStarted) {
			if err := p.restart(ctx, unit); err != nil {
				return err
			}
		}
	}
	return nil
}

// outdates reports whether a process runs that may have started too early. started returns zero if none runs.
func (f Fresh) outdates(pid int, started func(pid int) (time.Time, error)) bool {
	if pid == 0 {
		return false
	}
	began, err := started(pid)
	tooEarly := !began.IsZero() && !began.After(f.Since)
	return err != nil || tooEarly
}

func (p Processes) restart(ctx context.Context, unit string) error {
	ctx, cancel := context.WithTimeout(ctx, restartTime)
	defer cancel()
	if err := p.Manager.Restart(ctx, unit, false); err != nil {
		return fmt.Errorf("restart %s: %w", unit, err)
	}
	return nil
}

// restartInTurn keeps the turn until an API server is ready again, so that the next master waits for that.
func (p Processes) restartInTurn(ctx context.Context, unit string, due time.Time) error {
	release, err := p.turn(ctx, unit, due)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, restartTime)
	defer cancel()
	if err := p.restart(ctx, unit); err != nil || unit != master.APIServer {
		return err
	}
	if (steps.Wait{Every: 200 * time.Millisecond}).Retry(ctx, p.APIServerReady) != nil {
		return errors.New("kube-apiserver is not ready after its restart")
	}
	return nil
}

func (p Processes) restartAtOnce(ctx context.Context, broken []string) {
	ctx, cancel := context.WithTimeout(ctx, atOnceTime)
	defer cancel()
	var restarts sync.WaitGroup
	for _, unit := range broken {
		p.Logger.Info("restarting a unit whose CA had expired", "unit", unit)
		restarts.Go(func() {
			if err := p.Manager.Restart(ctx, unit, false); err != nil {
				p.Logger.Warn("a unit is not active yet after its restart", "unit", unit, "err", err)
			}
		})
	}
	restarts.Wait()
}

// Relaunch restarts units at once, and does not wait until the master serves. It refuses units that need a turn.
func Relaunch(ctx context.Context, m units.Manager, names ...string) error {
	for _, name := range names {
		if restart.PartOf(strings.TrimSuffix(name, ".service")) != restart.Other {
			return fmt.Errorf("%s may only restart in its turn", name)
		}
		if err := m.Restart(ctx, name, false); err != nil {
			return err
		}
	}
	return nil
}

// DropCache restarts the master's API server if that ran before the exchange e, and reports whether there was a
// restart. An API server that has another history in its cache is killed, because it must not finish its requests.
func DropCache(ctx context.Context, m units.Manager, e etcddata.Exchange) (bool, error) {
	all, err := m.Units(ctx)
	if err != nil {
		return false, fmt.Errorf("restart %s: %w", master.APIServer, err)
	}
	i := slices.IndexFunc(all, func(s units.State) bool { return s.Name == master.APIServer && e.At.Saw(s.MainPID) })
	switch {
	case i < 0:
		return false, nil
	case e.OtherHistory:
		err = m.Signal(ctx, master.APIServer, syscall.SIGKILL) // its supervisor starts it again
	case all[i].Active == units.Deactivating:
		return false, nil // somebody is stopping the API server
	default:
		err = m.Restart(ctx, master.APIServer, false)
	}
	if err != nil && !errors.Is(err, units.ErrNotRunning) {
		return true, fmt.Errorf("restart %s: %w", master.APIServer, err)
	}
	return true, nil
}
