package main

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config"
)

// The parts of a master that can fail.
const (
	etcdPart      = "etcd"
	apiServerPart = "kube-apiserver"
	balancerPart  = "balancer"
	schedulerPart = config.KubeScheduler
	podmasterPart = "podmaster"
)

// event is what happens to one part of a master, or to all of them.
type event string

const (
	killed    event = "killed"    // SIGKILL
	frozen    event = "frozen"    // SIGSTOP
	silent    event = "silent"    // no power: connections stay open, but nothing answers
	stopped   event = "stopped"   // shut down properly
	restarted event = "restarted" // restarted properly
	cutOff    event = "cut off"   // from the other masters; clients still reach it
	lossy     event = "lossy"     // a fifth of its packets are lost
	stalled   event = "stalled"   // its disk hangs: no sync returns
)

// failure is an event in one master.
type failure struct {
	name string
	what event
	part string // part of the master; empty: all of it
	// at chooses the master: the one that is the leader or holder of this part. Empty: the second
	// master.
	at string
}

func failures() []failure {
	return []failure{
		{name: "nothing (the control)"},
		{name: "etcd's leader killed", what: killed, part: etcdPart, at: etcdPart},
		{name: "etcd's leader frozen", what: frozen, part: etcdPart, at: etcdPart},
		// Before the next one, because it should not have just started.
		{name: "API server frozen", what: frozen, part: apiServerPart},
		{name: "API server killed", what: killed, part: apiServerPart},
		{name: "balancer killed", what: killed, part: balancerPart, at: balancerPart},
		{name: "scheduler killed", what: killed, part: schedulerPart, at: schedulerPart},
		{name: "scheduler's podmaster killed", what: killed, part: podmasterPart, at: schedulerPart},
		{name: "scheduler's host without power", what: silent, at: schedulerPart},
		{name: "host of etcd's leader without power", what: silent, at: etcdPart},
		{name: "host of etcd's leader cut off from the others", what: cutOff, at: etcdPart},
		{name: "host of etcd's leader loses a fifth of its packets", what: lossy, at: etcdPart},
		{name: "disk of etcd's leader hangs", what: stalled, part: etcdPart, at: etcdPart},
		{name: "host of etcd's leader shut down gracefully", what: stopped, at: etcdPart},
		{name: "API server restarted gracefully", what: restarted, part: apiServerPart},
	}
}

// planned reports whether it is an orderly stop, in which no request should fail.
func (f failure) planned() bool { return f.what == stopped || f.what == restarted }

// lasts returns how long the clients run after the failure has begun, at least. When hactl's API
// server is told to stop, it serves for four more seconds, and its etcd member stops after it.
func (f failure) lasts() time.Duration {
	if f.planned() {
		return 8 * time.Second
	}
	return 2 * time.Second
}

// sparesData reports whether etcd and the API servers run on.
func (f failure) sparesData() bool {
	return slices.Contains([]event{"", cutOff, lossy, stalled}, f.what) || f.part != "" && f.part != etcdPart && f.part != apiServerPart
}

// host returns the host where the failure is to happen now.
func (f failure) host(ctx context.Context, p *plane) (string, error) {
	switch f.at {
	case "":
		return "m2", nil
	case etcdPart:
		return p.leader(ctx)
	}
	return p.where(ctx, f.at)
}
