package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// start starts everything else. The agent needs the rendezvous's port, so that is closed first.
func (r *run) start(ctx context.Context) (string, error) {
	r.closeRendezvous()
	if err := r.settleRestore(); err != nil { // its member votes, and its units are enabled
		return "", err
	}
	if err := r.dropVIP(ctx); err != nil {
		return "", err
	}
	if err := r.dropSingletons(ctx); err != nil { // another may need its metrics port
		return "", err
	}
	// First restart the running units that changed, one after the other; then start the rest
	// together.
	for _, name := range r.order {
		if name == apiServerUnit { // after etcd, which a new API server may need, and before the balancer
			if err := r.handOverVIP(ctx); err != nil {
				return "", err
			}
		}
		s, err := r.stateForRestart(ctx, name)
		if err != nil {
			return "", err
		}
		switch {
		case !slices.Contains(r.journal.Restart, name):
		case isUp(s):
			err := r.bringUp(ctx, name)
			if err != nil && r.lacksSpace(ctx, name) {
				err = r.journal.restarted(name) // systemd keeps trying to start it, with the new file
			}
			if err != nil {
				return "", err
			}
		case strings.HasPrefix(name, master.Egress+"."): // it is new, and the API server is about to need it
			if err := r.bringUp(ctx, name); err != nil {
				return "", err
			}
		default: // it will start with the new file
			if err := r.journal.restarted(name); err != nil {
				return "", err
			}
		}
	}
	if err := r.dropEgress(ctx); err != nil {
		return "", err
	}
	if err := r.sweepPods(); err != nil {
		return "", err
	}
	if err := r.cfg.Host.Start(ctx, Target); err != nil {
		return "", err
	}
	return "all units are running", r.awaitActive(ctx)
}

// settleRestore ends a pending restore, whether it was completed or abandoned.
func (r *run) settleRestore() error {
	l := r.cfg.Layout
	if _, pending := checkpoint.Pending(l); !pending {
		return checkpoint.Finish(l) // the record may be unreadable
	}
	own, err := ownClusterID(l)
	if err != nil {
		return err
	}
	return checkpoint.Settle(l, own)
}

// bringUp makes one unit run with its current file, and returns when it is active.
func (r *run) bringUp(ctx context.Context, name string) error {
	s, err := r.stateForRestart(ctx, name)
	if err != nil {
		return err
	}
	stopPrinting := r.printStatus(ctx, name)
	defer stopPrinting()
	if !slices.Contains(r.journal.Restart, name) || !isUp(s) {
		if err := r.cfg.Host.Start(ctx, name); err != nil {
			return r.unitError(ctx, name, err)
		}
		return r.journal.restarted(name)
	}
	if slices.Contains(r.journal.InPlace, name) && s.Active == units.Active {
		err := systemd.Succeed(ctx, r.cfg.Host, name)
		if err == nil {
			r.Say("%s switched to the new settings without a restart", name)
			return r.journal.restarted(name)
		}
		r.Say("%s is restarted, since it could not switch to the new settings without: %v", name, err)
	}
	release, err := r.takeTurn(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	r.Say("restarting %s, whose settings changed", name)
	return r.restart(ctx, name)
}

// isUp includes a unit that is still starting: it uses the old file, and may never become active.
func isUp(s units.State) bool { return s.Active == units.Active || s.Active == units.Activating }

// stateForRestart returns a unit's state, but for a closed socket that of its service. systemd does not
// start a socket whose service runs or still drains, and an interrupted restart can leave the two like that.
func (r *run) stateForRestart(ctx context.Context, name string) (units.State, error) {
	s, err := r.cfg.Host.State(ctx, name)
	if unit, isSocket := strings.CutSuffix(name, ".socket"); err == nil && isSocket && !isUp(s) {
		if s, err = r.cfg.Host.State(ctx, systemd.FileName(unit)); s.Active == units.Deactivating {
			s.Active = units.Active
		}
	}
	return s, err
}

// restart stops a unit and starts it with its current file.
func (r *run) restart(ctx context.Context, name string) error {
	switch name {
	case master.Egress + ".socket": // systemd does not start a socket whose service runs
		if err := r.stop(ctx, name, systemd.FileName(master.Egress)); err != nil {
			return err
		}
	case Socket, systemd.FileName(master.Balancer):
		if r.canPassVIP(ctx) { // it has come here during the wait for this turn, and its clients have no other address
			if err := r.cfg.Host.Restart(ctx, vipUnit, false); err != nil {
				return r.unitError(ctx, vipUnit, err)
			}
		}
		// An unchanged socket stays open: closing it resets the connections in its queue.
		if slices.Contains(r.journal.Restart, Socket) {
			return r.reopenSocket(ctx)
		}
	}
	if err := r.cfg.Host.Restart(ctx, name, false); err != nil {
		return r.unitError(ctx, name, err)
	}
	return r.journal.restarted(name)
}

// reopenSocket restarts the balancer and its socket. Meanwhile clients are refused, and go to
// another master's balancer.
func (r *run) reopenSocket(ctx context.Context) error {
	service := systemd.FileName(master.Balancer)
	for _, step := range []struct {
		do   func(context.Context, string) error
		unit string
	}{{r.cfg.Host.Stop, Socket}, {r.cfg.Host.Stop, service}, {r.cfg.Host.Start, Socket}, {r.cfg.Host.Start, service}} {
		if err := step.do(ctx, step.unit); err != nil {
			return r.unitError(ctx, step.unit, err)
		}
	}
	if err := r.journal.restarted(service); err != nil {
		return err
	}
	return r.journal.restarted(Socket)
}

// unitError adds the unit's last status to a timeout.
func (r *run) unitError(ctx context.Context, name string, err error) error {
	if ctx.Err() != nil {
		why := name + " is not active"
		short, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		if s, serr := r.cfg.Host.State(short, name); serr == nil && s.Status != "" {
			why += ": " + s.Status
		}
		return timedOut(ctx, why, "journalctl -u "+name)
	}
	return err
}

// printStatus prints the status that a starting unit reports, until the returned func is called.
func (r *run) printStatus(ctx context.Context, name string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		last := ""
		for {
			if !sleep.For(ctx, 2*time.Second) {
				return
			}
			if s, err := r.cfg.Host.State(ctx, name); err == nil && s.Status != "" && s.Status != last && s.Active == units.Activating {
				last = s.Status
				r.Say("%s: %s", name, s.Status)
			}
		}
	}()
	return func() { cancel(); <-done }
}

// awaitActive waits until every unit is active, and reports each one.
func (r *run) awaitActive(ctx context.Context) error {
	waiting, poll := slices.Clone(r.order), sleep.Poller{Every: pauseTime}
	for {
		var last string
		for _, name := range slices.Clone(waiting) {
			s, err := r.cfg.Host.State(ctx, name)
			switch {
			case err != nil && ctx.Err() == nil:
				return err
			case err == nil && s.Active == units.Active:
				waiting = slices.DeleteFunc(waiting, func(n string) bool { return n == name })
				if name != Target {
					r.Say("%s is active", name)
				}
				continue
			case err == nil && s.LastExit != "" && r.lacksSpace(ctx, name):
				waiting = slices.DeleteFunc(waiting, func(n string) bool { return n == name })
				r.Say("%s will start when etcd has space again", name)
				continue
			case err == nil && (s.Active == units.Inactive || s.Active == units.Failed):
				// The target has been started, so this unit's job failed or was cancelled.
				if err := r.cfg.Host.Start(ctx, name); err != nil {
					r.cfg.Logger.Debug("a unit does not start yet", "unit", name, "err", err)
				}
			}
			last = fmt.Sprintf("%s is %s", name, s.Active)
			for _, more := range []string{s.Status, s.LastExit} {
				if more != "" {
					last += ": " + more
				}
			}
		}
		if len(waiting) == 0 {
			return nil
		}
		if !poll.Pause(ctx) {
			return timedOut(ctx, last, "journalctl -u "+waiting[0])
		}
	}
}

// lacksSpace reports whether a unit cannot start because etcd has no space left. That lasts until
// every master has a larger quota, which this command may be about to give it.
func (r *run) lacksSpace(ctx context.Context, name string) bool {
	if !strings.HasPrefix(name, master.Podmaster) {
		return false
	}
	report, err := r.cfg.Report(ctx, r.cluster)
	return err == nil && outOfSpace(report)
}
