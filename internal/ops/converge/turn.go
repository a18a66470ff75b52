package converge

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/restart"
)

// turn waits until this master may restart a unit, as package restart decides. release ends the turn.
func (m *Master) turn(ctx context.Context, name string) (release func(), err error) {
	part, look := restart.PartOf(strings.TrimSuffix(name, ".service")), m.reportedView
	switch {
	case name == Socket:
		part = restart.Balancer
	case part == restart.Etcd:
		look = m.membersView
	case part == restart.Other:
		return func() {}, nil
	}
	client, err := m.EtcdClient()
	if err != nil {
		return nil, err
	}
	lock, err := restart.Await(ctx, restart.Request{
		Client: client, Self: m.Self.Name, Part: part, Look: look,
		Waiting: func(why string) { m.SayWaiting("to restart " + name + ": " + why) },
	})
	if err != nil {
		if ctx.Err() != nil {
			err = TimedOut(ctx, err.Error(), "hactl status shows what is wrong")
		}
		_ = client.Close()
		return nil, err
	}
	if lock == nil {
		m.Say("restarting %s without the restart lock: etcd has no quorum", name)
	}
	return func() {
		lock.Release()
		_ = client.Close()
	}, nil
}

// lockWait is how long an agent waits for another master's restart before the user is told.
const lockWait = 5 * time.Second

// turn is an agent's counterpart of Master.turn. It asks the same rule under the same lock, but returns the reason
// instead of waiting, so that a rotation can show the reason. due is when the restart became necessary.
func (p Processes) turn(ctx context.Context, unit string, due time.Time) (release func(), err error) {
	lock, err := restart.TryFor(ctx, p.Etcd, lockWait)
	if err != nil {
		return nil, fmt.Errorf("%s has to be restarted: %w", unit, err)
	}
	if pressure.Postpone(due) != nil {
		lock.Release()
		return nil, fmt.Errorf("%s has to be restarted, once this machine is less busy or a minute has passed", unit)
	}
	if err := p.Safety.May(ctx, restart.PartOf(unit), restart.Planned); err != nil {
		lock.Release()
		return nil, fmt.Errorf("%s has to be restarted: %w", unit, err)
	}
	return lock.Release, nil
}

func (m *Master) membersView(ctx context.Context) (restart.View, error) {
	own, err := local.ReadState(m.Layout, m.Cluster)
	if err != nil {
		return restart.View{}, err
	}
	admin, err := m.Admin()
	if err != nil {
		return restart.View{}, err
	}
	all, _ := admin.Members(ctx) // if no member is reachable, all says so
	isOwn := func(s etcdadmin.MemberStatus) bool { return s.IDText != "" && s.IDText == own.Intent.MemberID }
	return restart.View{Members: restart.Members(all, isOwn)}, nil
}

func (m *Master) reportedView(ctx context.Context) (restart.View, error) {
	report, err := m.Report(ctx, m.Cluster)
	if err != nil {
		return restart.View{}, err
	}
	return restart.Reported(report, m.Self.Name), nil
}
