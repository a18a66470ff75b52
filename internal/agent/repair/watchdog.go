package repair

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
)

const sourceWatchdog = "watchdog"

// notRenewed is the watchdog's reason for a master whose certificates cannot be renewed.
const notRenewed watchdog.Reason = "certificates not renewed"

var errStuck = errors.New("the watchdog's loop is stuck")

// WatchdogConfig has the inputs of a Watchdog.
type WatchdogConfig struct {
	part.Env
	Clocks       health.Check    // fails while the masters' clocks differ
	Certificates health.Check    // fails while they cannot be renewed
	Safety       *restart.Probes // decides whether the cluster can do without a unit
}

// Watchdog is the watchdog of a master's units.
type Watchdog struct {
	*watchdog.Watchdog
	supervisor supervisor
	policy     config.Watchdog
	permits    *restart.Permits
	space      sync.Map // status.NoticeFacts by a notice's name: what a disk had when it was last too full
}

// NewWatchdog creates the watchdog without starting it.
func NewWatchdog(cfg WatchdogConfig) (*Watchdog, error) {
	w := &Watchdog{supervisor: supervisor{Manager: cfg.Manager}, policy: cfg.Cluster.Watchdog}
	w.permits = restart.NewPermits(restart.PermitsConfig{
		Client: cfg.Etcd.Cluster, Self: cfg.Self.Name, Turns: watchdog.Turns{Index: cfg.Safety.Own, Masters: len(cfg.Cluster.Masters)}, Probes: cfg.Safety,
		Window: w.policy.Window, Budget: w.policy.ClusterBudget, File: filepath.Join(cfg.Layout.State(), layout.RestartsAloneName),
	})
	all := targets(cfg.Cluster, cfg.Self, cfg.Probes)
	needs := map[string]health.Check{needsEtcd: cfg.Etcd.Quorum, needsCPU: new(pressure.Meter).CPU, needsAPI: cfg.Probes.AnyAPIServer}
	if host, ok := cfg.Manager.(stateReader); ok && cfg.Cluster.StaticPods() {
		needs[needsRuntime] = func(ctx context.Context) error { return cri.Ping(ctx, cfg.Layout.Under(cri.Sockets()[0])) }
		all, w.supervisor.node = append(all, nodeTargets(needs[needsRuntime], kubeletHealth)...), host
	}
	var err error
	w.Watchdog, err = watchdog.New(watchdog.Config{
		Notices: append(w.disks(cfg.Layout, w.policy.Limits.DiskFree),
			watchdog.Notice{Name: "clock", Reason: watchdog.ClockSkew, Check: cfg.Clocks},
			watchdog.Notice{Name: "certificates", Reason: notRenewed, Check: cfg.Certificates}),
		Decided:      func(d watchdog.Decision) { cfg.Record(decided(d)) },
		Targets:      all,
		Dependencies: needs,
		Overload:     needsCPU,
		Supervisor:   &w.supervisor,
		Policy:       watchdog.PolicyOf(w.policy),
		Permit:       w.permits.Permit,
		StateFile:    filepath.Join(cfg.Layout.State(), layout.WatchdogName),
		Logger:       cfg.Logger, Registerer: cfg.Registerer,
	})
	return w, err
}

// Alive returns an error if the watchdog has not started a round for several periods.
func (w *Watchdog) Alive(context.Context) error {
	if last := w.supervisor.asked.Load(); last != nil && time.Since(*last) > 5*w.policy.Every+2*w.policy.Timeout {
		return errStuck
	}
	return nil
}

// Units returns what the watchdog knows of each unit.
func (w *Watchdog) Units() []watchdog.TargetStatus {
	s, _ := w.Status()
	return s.Units
}

// supervisor gives the watchdog the units' main processes, and records when it last asked, which
// it does once a round.
type supervisor struct {
	units.Manager
	node  stateReader // nil: the kubelet and its runtime are not watched
	asked atomic.Pointer[time.Time]
}

// Restart implements watchdog.Supervisor. A balancer that has only grown too large starts its own
// successor if it can: while a balancer stops, its socket keeps accepting connections, and new
// clients would have to wait.
func (s *supervisor) Restart(ctx context.Context, unit string, force bool) error {
	if m, can := s.Manager.(interface {
		Succeed(ctx context.Context, unit string) error
	}); can && unit == master.Balancer && !force {
		if m.Succeed(ctx, unit) == nil {
			return nil
		}
	}
	if unit == runtimeUnit && force {
		return s.restartRuntime(ctx)
	}
	return s.Manager.Restart(ctx, unit, force)
}

// Processes implements watchdog.Supervisor.
func (s *supervisor) Processes(ctx context.Context) (map[string]watchdog.Process, error) {
	s.asked.Store(new(time.Now()))
	states, err := s.Units(ctx)
	if err != nil {
		return nil, err
	}
	more, err := s.nodeStates(ctx)
	if err != nil {
		return nil, err
	}
	states = append(states, more...)
	out := make(map[string]watchdog.Process, len(states))
	for _, st := range states {
		pid := st.MainPID
		if st.Active == units.Deactivating { // it answers less and less, and its supervisor will end it
			pid = 0
		}
		out[st.Name] = watchdog.Process{PID: pid, Since: st.Since, Off: st.Active == units.Inactive, Again: st.Restarts}
	}
	return out, nil
}
