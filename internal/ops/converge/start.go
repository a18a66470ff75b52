package converge

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// start starts every unit that does not run yet. The agent needs the rendezvous's port, so the rendezvous is closed first.
func (m *Master) start(ctx context.Context) (string, error) {
	m.CloseRendezvous()
	if err := m.settleRestore(); err != nil { // by now this master's etcd member is a voter, and the units are enabled
		return "", err
	}
	if host, ok := m.Host.(usersHost); ok { // a restore moves the old data after the units are installed
		if err := host.HideAside(ctx); err != nil {
			return "", err
		}
	}
	if err := m.dropVIP(ctx); err != nil {
		return "", err
	}
	if err := m.dropSingletons(ctx); err != nil { // a new singleton may need a removed singleton's metrics port
		return "", err
	}
	// First restart the running units that changed, one after the other; then start the rest
	// together.
	for _, name := range m.order {
		if name == apiServerUnit { // after etcd, which a new API server may need, and before the balancer
			if err := m.handOverVIP(ctx); err != nil {
				return "", err
			}
		}
		s, err := m.stateForRestart(ctx, name)
		if err != nil {
			return "", err
		}
		switch {
		case !slices.Contains(m.Journal.Restart, name):
		case isUp(s):
			err = m.BringUp(ctx, name)
			if err != nil && m.waitsForQuota(ctx, name) {
				err = m.Journal.Restarted(name) // systemd keeps trying to start the unit, with the new file
			}
		case strings.HasPrefix(name, master.Egress+"."): // the API server is about to need this new proxy
			err = m.BringUp(ctx, name)
		default: // the unit will start with the new file
			err = m.Journal.Restarted(name)
		}
		if err != nil {
			return "", err
		}
	}
	if err := m.dropEgress(ctx); err != nil {
		return "", err
	}
	if err := m.sweepPods(); err != nil {
		return "", err
	}
	if err := m.Host.Start(ctx, Target); err != nil {
		return "", err
	}
	return "all units are running", m.awaitActive(ctx)
}

// StandBy makes this machine a spare: only its agent runs, and watches for a lost master. It returns a note
// for a step.
func (m *Master) StandBy(ctx context.Context, record journal.SpareRecord) (string, error) {
	m.CloseRendezvous() // the agent needs the rendezvous's port
	// If the command is interrupted after this, the next run must not need the port again.
	m.Journal.Spare = &record
	if err := m.Journal.Write(); err != nil {
		return "", err
	}
	agent := systemd.FileName(master.Agent)
	if err := m.Host.Enable(ctx, agent, Target); err != nil {
		return "", err
	}
	if err := m.BringUp(ctx, agent); err != nil {
		return "", err
	}
	m.Result.Spare = true
	if report, err := m.Report(ctx, m.Cluster); err == nil {
		m.awaitOthers(ctx, report)
	}
	return "all member slots are taken: this machine is a spare", nil
}

// settleRestore ends a pending restore, whether the restore was completed or abandoned.
func (m *Master) settleRestore() error {
	l := m.Layout
	if _, pending := checkpoint.Pending(l); !pending {
		return checkpoint.Finish(l) // the record may be unreadable
	}
	own, err := local.Generation(l)
	if err != nil {
		return err
	}
	return checkpoint.Settle(l, own.ClusterID)
}

// BringUp makes one unit run with its current file, and returns when the unit is active.
func (m *Master) BringUp(ctx context.Context, name string) error {
	if err := m.agentFirst(ctx, name); err != nil {
		return err
	}
	s, err := m.stateForRestart(ctx, name)
	if err != nil {
		return err
	}
	stopPrinting := m.printStatus(ctx, name)
	defer stopPrinting()
	if !slices.Contains(m.Journal.Restart, name) || !isUp(s) {
		if err := m.Host.Start(ctx, name); err != nil {
			return m.unitError(ctx, name, err)
		}
		return m.Journal.Restarted(name)
	}
	if slices.Contains(m.Journal.InPlace, name) && s.Active == units.Active {
		err := systemd.Succeed(ctx, m.Host, name)
		if err == nil {
			m.Say("%s switched to the new settings without a restart", name)
			return m.Journal.Restarted(name)
		}
		m.Say("%s is restarted, since it could not switch to the new settings without: %v", name, err)
	}
	release, err := m.takeTurn(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	m.Say("restarting %s, whose settings changed", name)
	return m.restart(ctx, name)
}

// usersHost is a units.Host whose units have users of their own.
type usersHost interface {
	KeptOut(ctx context.Context, unit string) bool
	HideAside(ctx context.Context) error
}

// agentFirst restarts the agent of a release whose units all ran as root, before another unit gets its own user. That
// agent could not use the unit's files and sockets, and would take the unit for broken.
func (m *Master) agentFirst(ctx context.Context, next string) error {
	agent := systemd.FileName(master.Agent)
	host, ok := m.Host.(usersHost)
	if !ok || next == agent || !slices.Contains(m.Journal.Restart, agent) || !host.KeptOut(ctx, agent) {
		return nil
	}
	return m.BringUp(ctx, agent)
}

// isUp includes a unit that is still starting: such a unit uses the old file, and may never become active.
func isUp(s units.State) bool { return s.Active == units.Active || s.Active == units.Activating }

// stateForRestart returns a unit's state, but for a closed socket the state of the socket's service. systemd does not
// start a socket whose service runs or still drains, and an interrupted restart can leave the two like that.
func (m *Master) stateForRestart(ctx context.Context, name string) (units.State, error) {
	s, err := m.Host.State(ctx, name)
	if unit, isSocket := strings.CutSuffix(name, ".socket"); err == nil && isSocket && !isUp(s) {
		s, err = m.Host.State(ctx, systemd.FileName(unit))
		if s.Active == units.Deactivating {
			s.Active = units.Active
		}
	}
	return s, err
}

// restart gives a unit a new process, with its current file.
func (m *Master) restart(ctx context.Context, name string) error {
	switch name {
	case master.Egress + ".socket": // systemd does not start a socket whose service runs
		if err := m.Stop(ctx, name, systemd.FileName(master.Egress)); err != nil {
			return err
		}
	case Socket, systemd.FileName(master.Balancer):
		// The virtual IP may have moved here while this master waited for its turn. Its clients know no other address,
		// so the virtual IP moves on before the balancer restarts.
		if m.canPassVIP(ctx) {
			if err := m.Host.Restart(ctx, vipUnit, false); err != nil {
				return m.unitError(ctx, vipUnit, err)
			}
		}
		// An unchanged socket stays open: closing the socket would reset the connections in its queue.
		if slices.Contains(m.Journal.Restart, Socket) {
			return m.reopenSocket(ctx)
		}
	}
	if err := m.Host.Restart(ctx, name, false); err != nil {
		return m.unitError(ctx, name, err)
	}
	return m.Journal.Restarted(name)
}

// reopenSocket restarts the balancer and its socket. Meanwhile clients are refused, and go to
// another master's balancer.
func (m *Master) reopenSocket(ctx context.Context) error {
	service := systemd.FileName(master.Balancer)
	for _, step := range []struct {
		do   func(context.Context, string) error
		unit string
	}{{m.Host.Stop, Socket}, {m.Host.Stop, service}, {m.Host.Start, Socket}, {m.Host.Start, service}} {
		if err := step.do(ctx, step.unit); err != nil {
			return m.unitError(ctx, step.unit, err)
		}
	}
	if err := m.Journal.Restarted(service); err != nil {
		return err
	}
	return m.Journal.Restarted(Socket)
}

// unitError adds the unit's last status to a timeout.
func (m *Master) unitError(ctx context.Context, name string, err error) error {
	if ctx.Err() != nil {
		why := name + " is not active"
		short, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		if s, serr := m.Host.State(short, name); serr == nil && s.Status != "" {
			why += ": " + s.Status
		}
		return TimedOut(ctx, why, "journalctl -u "+name)
	}
	return err
}

// printStatus prints the status that a starting unit reports, until the returned func is called.
func (m *Master) printStatus(ctx context.Context, name string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var printing sync.WaitGroup
	printing.Go(func() {
		last := ""
		for sleep.For(ctx, 2*time.Second) {
			if s, err := m.Host.State(ctx, name); err == nil && s.Status != "" && s.Status != last && s.Active == units.Activating {
				last = s.Status
				m.Say("%s: %s", name, s.Status)
			}
		}
	})
	return func() { cancel(); printing.Wait() }
}

// awaitActive waits until every unit is active, and reports each unit.
func (m *Master) awaitActive(ctx context.Context) error {
	waiting, watch := slices.Clone(m.order), unitwatch.New(m.Host, m.Say)
	ended := func(ctx context.Context, reason error) error {
		return TimedOut(ctx, reason.Error(), "journalctl -u "+waiting[0])
	}
	return steps.Wait{Every: pauseTime, Adaptive: true, Ended: ended}.Until(ctx, func(ctx context.Context) (last string, _ error) {
		if err := watch.Check(ctx, m.order...); err != nil {
			return "", err
		}
		for _, name := range slices.Clone(waiting) {
			s, err := m.Host.State(ctx, name)
			switch {
			case err != nil && ctx.Err() == nil:
				return "", err
			case err == nil && s.Active == units.Active:
				waiting = slices.DeleteFunc(waiting, func(n string) bool { return n == name })
				if name != Target {
					m.Say("%s is active", name)
				}
				continue
			case err == nil && s.LastExit != "" && m.waitsForQuota(ctx, name):
				waiting = slices.DeleteFunc(waiting, func(n string) bool { return n == name })
				m.Say("%s will start when etcd has space again", name)
				continue
			case err != nil: // ctx has ended
			case s.Active == units.Inactive || s.Active == units.Failed:
				// The target has been started, so this unit's job failed or was cancelled.
				if err := m.Host.Start(ctx, name); err != nil {
					m.Logger.Debug("a unit does not start yet", "unit", name, "err", err)
				}
			}
			last = fmt.Sprintf("%s is %s", name, s.Active)
			for _, more := range []string{s.Status, s.LastExit} {
				if more != "" {
					last += ": " + more
				}
			}
		}
		return last, nil
	})
}

// waitsForQuota reports whether a unit cannot start because etcd has no space left. That lasts until
// every master has a larger quota, which this command may be about to give this master.
func (m *Master) waitsForQuota(ctx context.Context, name string) bool {
	if !strings.HasPrefix(name, master.Podmaster) {
		return false
	}
	report, err := m.Report(ctx, m.Cluster)
	return err == nil && outOfSpace(report)
}
