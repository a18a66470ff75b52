package converge

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// startWithin is how long a command that has done its work waits for other masters to start, and
// for how long a process counts as just started.
const startWithin = time.Minute

// awaitOthers sets the status with which the command ends; report is the current status. Masters that
// start at the same time get a moment to finish, because until then the cluster is degraded
// without any fault.
func (m *Master) awaitOthers(ctx context.Context, report *status.Report) {
	patience := startWithin
	if end, limited := ctx.Deadline(); limited {
		patience = min(patience, time.Until(end)/2) // the remaining steps must not time out
	}
	companions := m.Companions()
	var lastStarting time.Time
	if len(companions) > 0 {
		lastStarting = time.Now()
	}
	steps.Wait{Every: pauseTime, Adaptive: true, Patience: patience}.For(ctx, func(ctx context.Context) bool {
		if report == nil {
			var err error
			if report, err = m.Report(ctx, m.Cluster); err != nil || ctx.Err() != nil {
				return true
			}
		}
		m.Result.Report, m.Result.Starting, report = report, stillStarting(report, m.Self.Name, companions), nil
		if len(m.Result.Starting) > 0 {
			lastStarting = time.Now()
			m.SayWaiting("still starting: " + steps.List(m.Result.Starting))
		}
		return m.Result.Report.ControlPlaneHealthy() || time.Since(lastStarting) >= settle
	})
}

// stillStarting lists the other masters that do not serve yet, and are companions or have just started
// their processes. A master that is down, or whose processes keep exiting, is not starting.
func stillStarting(r *status.Report, self string, companions []string) (names []string) {
	if r.ControlPlaneHealthy() {
		return nil
	}
	for _, m := range r.Masters {
		fresh := slices.ContainsFunc(m.Processes, func(p status.Process) bool {
			runs := p.Active == units.Active || p.Active == units.Activating
			return runs && p.Restarts == 0 && r.Time.Sub(p.Since) < startWithin
		})
		crashes := slices.ContainsFunc(m.Processes, func(p status.Process) bool { return p.Restarts >= status.FlapRestarts })
		serves := len(notServing(r, m.Name)) == 0 && !notUsedYet(r, m.Name)
		ready := r.IsSpare(m.Name) || serves
		up := m.Agent.Reachable && ready
		expected := fresh || slices.Contains(companions, m.Name)
		if m.Name != self && expected && !up && !crashes {
			names = append(names, m.Name)
		}
	}
	return names
}
