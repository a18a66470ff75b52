package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// looks is how often the cluster is asked before it counts as unreachable, or as needing a master. One slow answer
// or a hand-over should not stop a rolling reboot.
const looks = 5

// gather returns the facts.
func (s *session) gather(ctx context.Context) (f facts, err error) {
	look := 0
	steps.Wait{Every: s.pause}.For(ctx, func(ctx context.Context) bool {
		look++
		f, err = s.look(ctx)
		settled := false
		if err == nil {
			settled = s.Force || len(f.conflicts()) > 0 || len(f.controlPlane()) == 0
		}
		return settled || exitcode.Of(err) == exitcode.Usage || look == looks
	})
	if err := cmp.Or(err, ctx.Err()); err != nil { // after the end of ctx, everything seemed to be down
		return f, s.unreachable(err)
	}
	if own, is := f.roster.Of(s.Machine); is {
		s.result.Maintenance = own.Maintenance
	} else {
		s.result.Role = f.role
	}
	return f, nil
}

func (s *session) look(ctx context.Context) (f facts, err error) {
	f = facts{machine: s.Machine, role: status.AsWorker, deleteUnmanaged: s.DeleteUnmanaged}
	if f.roster, err = downtime.Read(ctx, s.etcd); err != nil {
		return f, err
	}
	own, begun := f.roster.Of(s.Machine)
	master, configured := s.cluster.MasterByName(s.Machine)
	begunAsMaster := begun && own.Role != status.AsWorker
	if wholeMachine := !s.NodeOnly || begunAsMaster; configured && wholeMachine {
		if err := s.lookAtMasters(ctx, &f); err != nil {
			return f, err
		}
	}
	if f.node, err = drain.Find(ctx, s.api, s.Machine); err != nil {
		return f, err
	}
	switch {
	case f.node != nil:
	case f.role != status.AsWorker:
		f.alias, err = s.nodeAt(ctx, master.Address)
		return f, err
	case configured:
		return f, exitcode.Errorf(exitcode.Usage, "%s is no node", s.Machine).WithHint("the same command without --node-only")
	default:
		return f, s.unknownMachine()
	}
	if f.nodes, err = drain.Nodes(ctx, s.api); err != nil {
		return f, fmt.Errorf("list the nodes: %w", err)
	}
	if f.pods, err = drain.Pods(ctx, s.api, s.Machine); err != nil {
		return f, fmt.Errorf("list the pods of %s: %w", s.Machine, err)
	}
	return f, nil
}

// nodeAt returns the name of the node that has an address; empty: none has.
func (s *session) nodeAt(ctx context.Context, address string) (string, error) {
	nodes, err := drain.Nodes(ctx, s.api)
	if err != nil {
		return "", fmt.Errorf("list the nodes: %w", err)
	}
	for _, n := range nodes {
		if slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Address == address }) {
			return n.Name, nil
		}
	}
	return "", nil
}

func (s *session) lookAtMasters(ctx context.Context, f *facts) (err error) {
	if f.report, err = s.report(ctx); err != nil {
		return err
	}
	f.role = status.AsMaster
	mayBeOwn := func(m status.Member) bool { return m.Name == s.Machine || m.Name == "" }
	if e := f.report.Etcd; e.Membership == status.Yes && !slices.ContainsFunc(e.Members, mayBeOwn) {
		f.role = status.AsSpare
	}
	u, err := upgrade.Store{Client: s.etcd}.Read(ctx)
	if errors.Is(err, upgrade.ErrNone) {
		return nil
	}
	halted := u.Paused != nil || u.Failed != nil
	atRest := halted && u.Doing == nil
	f.upgrading = u.UnderWay() && !atRest
	return err
}
