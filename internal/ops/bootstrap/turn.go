package bootstrap

import (
	"context"
	"strings"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/restart"
)

// turn waits until this master may restart a unit, as package restart decides. release ends the turn.
func (r *run) turn(ctx context.Context, name string) (release func(), err error) {
	part, look := restart.PartOf(strings.TrimSuffix(name, ".service")), r.reportedView
	switch {
	case name == Socket:
		part = restart.Balancer
	case part == restart.Etcd:
		look = r.membersView
	case part == restart.Other:
		return func() {}, nil
	}
	client, err := r.etcdClient()
	if err != nil {
		return nil, err
	}
	lock, err := restart.Await(ctx, restart.Request{
		Client: client, Self: r.self.Name, Part: part, Look: look,
		Waiting: func(why string) { r.SayWaiting("to restart " + name + ": " + why) },
	})
	if err != nil {
		if ctx.Err() != nil {
			err = timedOut(ctx, err.Error(), "hactl status shows what is wrong")
		}
		_ = client.Close()
		return nil, err
	}
	if lock == nil {
		r.Say("restarting %s without the restart lock: etcd has no quorum", name)
	}
	return func() {
		lock.Release()
		_ = client.Close()
	}, nil
}

func (r *run) membersView(ctx context.Context) (restart.View, error) {
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return restart.View{}, err
	}
	admin, err := r.admin()
	if err != nil {
		return restart.View{}, err
	}
	all, _ := admin.Members(ctx) // if none is reachable, all says so
	isOwn := func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && m.IDText == own.Intent.MemberID }
	return restart.View{Members: restart.Members(all, isOwn)}, nil
}

func (r *run) reportedView(ctx context.Context) (restart.View, error) {
	report, err := r.cfg.Report(ctx, r.cluster)
	if err != nil {
		return restart.View{}, err
	}
	return restart.Reported(report, r.self.Name), nil
}
