package bootstrap

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// startWithin is how long a command that has done its work waits for other masters to start, and
// for how long a process counts as just started.
const startWithin = time.Minute

// awaitOthers sets the status with which the command ends; report is the current one. Masters that
// start at the same time get a moment to finish, because until then the cluster is degraded
// without any fault.
func (r *run) awaitOthers(ctx context.Context, report *status.Report) {
	patience := startWithin
	if end, limited := ctx.Deadline(); limited {
		patience = min(patience, time.Until(end)/2) // the remaining steps must not time out
	}
	began, companions := time.Now(), r.companions()
	var lastStarting time.Time
	poll := sleep.Poller{Every: pauseTime}
	if len(companions) > 0 {
		lastStarting = began
	}
	for {
		r.result.Report, r.result.Starting = report, stillStarting(report, r.self.Name, companions)
		if len(r.result.Starting) > 0 {
			lastStarting = time.Now()
			r.SayWaiting("still starting: " + list(r.result.Starting))
		}
		if report.ControlPlaneHealthy() || time.Since(lastStarting) >= settle || time.Since(began) >= patience || !poll.Pause(ctx) {
			return
		}
		var err error
		if report, err = r.cfg.Report(ctx, r.cluster); err != nil || ctx.Err() != nil {
			return
		}
	}
}

// companions are the other machines on which this one has met a command like its own.
func (r *run) companions() (names []string) {
	if r.rendezvous == nil {
		return nil
	}
	cards, _ := r.rendezvous.Cards()
	for _, c := range cards {
		if !c.Serving && c.Name != r.self.Name {
			names = append(names, c.Name)
		}
	}
	return names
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
		up := m.Agent.Reachable && (r.IsSpare(m.Name) || len(notServing(r, m.Name)) == 0 && !notUsedYet(r, m.Name))
		if m.Name != self && !up && !crashes && (fresh || slices.Contains(companions, m.Name)) {
			names = append(names, m.Name)
		}
	}
	return names
}
