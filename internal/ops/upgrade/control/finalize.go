package control

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
)

// Finalize ends the emulation of the previous minor release, or continues to, and shows the progress. It
// returns the plan, if it got that far; one without steps means that there was nothing to do.
func Finalize(ctx context.Context, o Options) (*plan.Plan, error) {
	s, err := connect(o)
	if err != nil {
		return nil, err
	}
	defer s.store.Close()
	var p *plan.Plan
	err = s.run(ctx, func(ctx context.Context) (begun bool, err error) {
		p, begun, err = s.beginFinal(ctx)
		return begun, err
	})
	if errors.Is(err, errDeclined) {
		return nil, nil
	}
	return p, err
}

func (s *session) beginFinal(ctx context.Context) (p *plan.Plan, begun bool, err error) {
	now, err := s.current(ctx)
	switch {
	case err != nil:
		return nil, false, err
	case now.UnderWay() && now.Kind() != upgrade.KindFinalization:
		return nil, false, exitcode.Errorf(exitcode.Refused, "an upgrade of %s to %s is in progress", now.Of(), now.To).WithHint("hactl upgrade apply continues it")
	case now.UnderWay():
		p = plan.Remaining(s.cluster.Name, now)
		if proceed, err := s.show(p); !proceed {
			return p, false, err
		}
		return p, true, s.resume(ctx, now)
	}
	if p, err = s.planKubernetes(ctx, s.cluster.Kubernetes.BinDir, plan.Request{Final: true}); err != nil {
		return nil, false, err
	}
	if proceed, err := s.show(p); !proceed {
		return p, false, err
	}
	if s.Offline {
		return nil, false, exitcode.Errorf(exitcode.Usage, rootNeedsDryRun).WithHint("the same command on a master, without --root")
	}
	if err := s.confirm(*p.Record); err != nil {
		return nil, false, err
	}
	return p, true, s.write(ctx, *p.Record)
}
