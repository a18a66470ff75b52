package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// The steps of Begin and End.
const (
	stepClaim     = "claim"
	stepDrain     = "drain"
	stepWithdraw  = "withdraw"
	stepServe     = "serve"
	stepNode      = "node"
	stepWorkloads = "workloads"
	stepRelease   = "release"
)

// Begin moves everything away from a machine, and returns when it may go down. If the cluster cannot do without
// it, the error has exitcode.Refused. After any later error the machine stays in maintenance, and Begin
// continues when it is called again. The Result may be nil if there is an error.
func Begin(ctx context.Context, o Options) (*Result, error) {
	return connected(ctx, o, func(ctx context.Context, s *session) (*Result, error) { return s.begin(ctx) })
}

func (s *session) begin(ctx context.Context) (*Result, error) {
	f, err := s.gather(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.refuse(f); err != nil {
		return &s.result, err
	}
	s.warnOfVolumes(ctx, f)
	if s.DryRun {
		s.planBegin(f)
		return &s.result, nil
	}
	err = s.run(ctx,
		steps.Step{Name: stepClaim, Do: func(ctx context.Context) (string, error) { return s.claim(ctx, &f) }},
		steps.Step{Name: stepDrain, Do: func(ctx context.Context) (string, error) { return s.drain(ctx, f) }},
		steps.Step{Name: stepWithdraw, Do: func(ctx context.Context) (string, error) { return s.withdraw(ctx, f) }},
	)
	_, master := s.cluster.MasterByName(s.Machine)
	stillServes := master && f.role == status.AsWorker // only the master's node was drained
	s.result.MayGoDown = err == nil && !stillServes
	return &s.result, err
}

func (s *session) planBegin(f facts) {
	own, begun := f.roster.Of(s.Machine)
	s.result.Changed = !begun || own.State != status.ReadyToGo
	s.plan(stepClaim, "record the maintenance of "+f.role+" "+s.Machine)
	if f.node != nil {
		moving := 0
		for _, p := range f.pods {
			if p.Moves() && !s.stays(f, p) {
				moving++
			}
		}
		s.plan(stepDrain, fmt.Sprintf("cordon the node, and evict %d pods", moving))
	}
	if f.role == status.AsMaster {
		s.plan(stepWithdraw, "stop its API server, and hand over singletons, the virtual IP and etcd's leadership")
	}
}

// refuse returns an error if there are obstacles that the options do not overcome.
func (s *session) refuse(f facts) error {
	why, hint := f.conflicts(), "hactl maintenance ls"+s.Layout.RootFlag()
	if len(why) == 0 {
		why = slices.Concat(f.controlPlane(), f.workloads())
		hint = "hactl status" + s.Layout.RootFlag() + "; to accept an outage, and leave pods that nothing would replace: --accept-outage"
		if s.Force {
			s.result.Obstacles = append([]string{}, why...)
			return nil
		}
	}
	return s.refusal(why, hint)
}

// refusal returns nil if there is no obstacle.
func (s *session) refusal(why []string, hint string) error {
	s.result.Obstacles = append([]string{}, why...)
	if len(why) == 0 {
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%s may not go down: %s", s.Machine, plain.Text(strings.Join(why, "; "))).WithHint("%s", hint)
}

// claim adds the record. For a master it holds the restart lock, and looks again under it.
func (s *session) claim(ctx context.Context, f *facts) (string, error) {
	if own, begun := f.roster.Of(s.Machine); begun && own.State != status.Ending {
		var err error
		if own.Lapse != 0 || s.Lapse != 0 {
			_, err = s.renew(ctx)
		}
		return "continuing: " + own.String(), err
	}
	if f.role != status.AsWorker {
		var lock *restart.Lock
		err := s.until(ctx, s.command("begin"), func(ctx context.Context) (_ string, err error) {
			lock, err = restart.Try(ctx, s.etcd)
			return "", err
		})
		if err != nil {
			return "", err
		}
		defer lock.Release()
		if *f, err = s.gather(ctx); err != nil {
			return "", err
		}
	}
	err := s.until(ctx, s.command("begin"), func(ctx context.Context) (_ string, err error) {
		if f.roster, err = downtime.Read(ctx, s.etcd); err != nil {
			return "", err
		}
		r, begun := f.roster.Of(s.Machine)
		underWay := begun && r.State != status.Ending
		if err := s.refuse(*f); err != nil || underWay {
			return "", err
		}
		r.Maintenance = status.Maintenance{
			Machine: s.Machine, Role: f.role, State: status.Draining, Reason: s.Reason, By: s.By, Since: time.Now().UTC().Truncate(time.Second),
		}
		r.Lapse = s.Lapse
		if !begun && f.node != nil {
			r.DaemonSets = readyDaemonSets(f.pods)
			if r.Workloads, err = s.readyWorkloads(ctx, f.pods); err != nil {
				return "", err
			}
		}
		if f.node != nil {
			r.BootID = f.node.Status.NodeInfo.BootID
		}
		return "", s.put(ctx, f.roster, r)
	})
	note := s.Machine + " is in maintenance"
	if len(s.result.Obstacles) > 0 {
		note += ", by force although " + plain.Text(strings.Join(s.result.Obstacles, "; "))
	}
	return note, err
}

// own returns this machine's record, or a final error if somebody has ended the maintenance meanwhile.
func (s *session) own(ctx context.Context) (downtime.Roster, downtime.Record, error) {
	all, err := downtime.Read(ctx, s.etcd)
	if err != nil {
		return all, downtime.Record{}, err
	}
	r, begun := all.Of(s.Machine)
	if !begun || r.State == status.Ending {
		return all, r, exitcode.Errorf(exitcode.Failed, "somebody has ended the maintenance of %s meanwhile", s.Machine).
			WithHint("hactl events --unit maintenance%s", s.Layout.RootFlag())
	}
	s.result.Maintenance = r.Maintenance
	return all, r, nil
}

func (s *session) continueOrEnd() string {
	return "it stays in maintenance. To continue: " + s.command("begin") + "; to give up: " + s.command("end")
}

// withdraw waits until a master's agent has handed everything over, and the cluster works without it.
func (s *session) withdraw(ctx context.Context, f facts) (note string, err error) {
	outage := s.Force && len(f.controlPlane()) > 0
	err = s.until(ctx, s.continueOrEnd(), func(ctx context.Context) (string, error) {
		all, r, err := s.own(ctx)
		switch {
		case err != nil:
			return "", err
		case f.role != status.AsMaster:
		case r.State == status.Draining:
			r.State = status.Withdrawing
			if err := s.put(ctx, all, r); err != nil {
				return "", err
			}
			return "its agent hands over", nil
		default:
			var waits string
			if note, waits, err = s.withdrawn(ctx, outage); waits != "" || err != nil {
				return waits, err
			}
		}
		if r.State == status.ReadyToGo {
			return "", nil
		}
		r.State = status.ReadyToGo
		return "", s.put(ctx, all, r)
	})
	return note, err
}

// withdrawn returns a note if the master may go down, and otherwise what to wait for. outage: the user accepts one.
func (s *session) withdrawn(ctx context.Context, outage bool) (note, waits string, err error) {
	f := facts{machine: s.Machine}
	if err := s.lookAtMasters(ctx, &f); err != nil {
		return "", "", err
	}
	if why := strings.Join(f.controlPlane(), "; "); why != "" {
		if outage {
			return "it may serve until it goes down: " + why, "", nil
		}
		return "", why, nil
	}
	if waits := stillServes(f.report, s.Machine); waits != "" {
		return "", waits, nil
	}
	// An agent may have decided on a restart just before it saw the record.
	if taken, err := restart.Taken(ctx, s.etcd); taken || err != nil {
		return "", restart.ErrTaken.Error(), err
	}
	return "its API server is stopped; singletons, the virtual IP and etcd's leader are elsewhere", "", nil
}
