package main

import (
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config"
)

// The parts of a master that can fail.
const (
	etcdPart      = "etcd"
	apiServerPart = "kube-apiserver"
	balancerPart  = "balancer"
	addressPart   = "address"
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
	moved     event = "moved"     // to another master, on purpose
	cutOff    event = "cut off"   // from the other masters; clients still reach it
	lossy     event = "lossy"     // a fifth of its packets are lost
	stalled   event = "stalled"   // its disk hangs: no sync returns
	starved   event = "starved"   // of CPU time, on all masters
	pressed   event = "pressed"   // all machines' processors and disks are busy
)

// failure is an event in one master.
type failure struct {
	name string
	what event  // empty: nothing
	part string // part of the master; empty: all of it
	// at chooses the master: the one that is the leader or holder of this part. Empty: the second
	// master. If all of the address's holder fails, it is first made etcd's leader.
	at    string
	lasts time.Duration // how long the clients run after its beginning, at least; default 2 s
	skips int           // how many rounds it leaves out after each of its own
}

// The failures of the usual run.
const (
	control        = "nothing (the control)"
	powerCut       = "master without power"
	plannedMove    = "virtual IP moved on purpose"
	partition      = "master cut off from the others"
	balancersDie   = "balancers killed"
	packetLoss     = "master loses a fifth of its packets"
	schedulerDies  = "scheduler killed"
	mastersStarved = "masters overloaded"
)

// The failures that are measured with an application.
const (
	primaryLost         = "database's primary without power"
	primaryLostDefaults = "database with default timers"
	nodeLost            = "node without power"
	nodesPressed        = "nodes under CPU and disk pressure"
)

func appFailures() []failure {
	return []failure{
		{name: primaryLost, what: silent, skips: 3},
		{name: primaryLostDefaults, what: silent, skips: 3},
		{name: nodeLost, what: silent, at: addressPart, skips: 4},
		{name: nodesPressed, what: pressed, at: addressPart, skips: 4},
	}
}

// workload is what runs in a cluster. Each gets a cluster of its own.
type workload int

const (
	quickDatabase workload = iota
	defaultDatabase
	webApplication
	noWorkload
)

func (w workload) isDatabase() bool { return w == quickDatabase || w == defaultDatabase }

func workloadOf(failure string) workload {
	switch failure {
	case primaryLost:
		return quickDatabase
	case primaryLostDefaults:
		return defaultDatabase
	case nodeLost, nodesPressed:
		return webApplication
	}
	return noWorkload
}

// lateLoss names a second sample of each packetLoss, without its first seconds.
const (
	lateLoss = "the same, after its first 5 s"
	late     = 5 * time.Second
)

// usualFailures are those that fit into 90 minutes, without appFailures. In this order, the
// rest after one failure is mostly filled by others that need none.
func usualFailures() []failure {
	return []failure{
		{name: control},
		{name: schedulerDies, what: killed, part: schedulerPart, at: schedulerPart, skips: 2}, // stock takes long, and the stacks differ widely
		{name: powerCut, what: silent, at: addressPart},
		{name: plannedMove, what: moved, part: addressPart, at: addressPart},
		{name: partition, what: cutOff, at: addressPart},
		{name: packetLoss, what: lossy, at: addressPart, lasts: 2 * late},
		// Longer than the 10 s for which hactl's balancer spares an overloaded server's connections.
		{name: mastersStarved, what: starved, part: apiServerPart, lasts: 12 * time.Second},
		{name: balancersDie, what: killed, part: balancerPart, at: addressPart},
	}
}

func failures() []failure {
	// When hactl's API server is told to stop, it serves for four more seconds, and its etcd member
	// stops after it.
	const graceful = 8 * time.Second
	return append(usualFailures(), []failure{
		{name: "etcd's leader killed", what: killed, part: etcdPart, at: etcdPart},
		{name: "etcd's leader frozen", what: frozen, part: etcdPart, at: etcdPart},
		{name: "disk of etcd's leader hangs", what: stalled, part: etcdPart, at: etcdPart},
		// Before the next one, because it should not have just started.
		{name: "API server frozen", what: frozen, part: apiServerPart},
		{name: "API server killed", what: killed, part: apiServerPart},
		{name: "API server restarted gracefully", what: restarted, part: apiServerPart, lasts: graceful},
		{name: "scheduler's podmaster killed", what: killed, part: podmasterPart, at: schedulerPart},
		{name: "scheduler's host without power", what: silent, at: schedulerPart},
		{name: "master shut down gracefully", what: stopped, at: addressPart, lasts: graceful},
	}...)
}

// possible reports whether the failure is measured in the stack.
func (f failure) possible(stack string) bool {
	return stack == ours || f.part != podmasterPart && f.name != primaryLostDefaults
}

// passes reports whether the failure ends after f.lasts, while the clients still run. No stack can
// get rid of these, so requests would be under way whenever the measurement ended.
func (f failure) passes() bool { return f.what == lossy || f.what == starved }

// movesAddress reports whether another master should take the virtual IP.
func (f failure) movesAddress() bool {
	return f.at == addressPart && slices.Contains([]event{silent, cutOff, moved}, f.what)
}

// hitsData reports whether etcd or an API server is affected.
func (f failure) hitsData() bool {
	return f.what != "" && slices.Contains([]string{"", etcdPart, apiServerPart}, f.part)
}

// restartsData reports whether one of these stops running for a while.
func (f failure) restartsData() bool {
	return f.hitsData() && !slices.Contains([]event{cutOff, lossy, stalled, starved}, f.what)
}
