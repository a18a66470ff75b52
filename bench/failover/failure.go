package main

import (
	"errors"
	"regexp"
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
	flapping  event = "flapping"  // its link goes down and up
	slowed    event = "slowed"    // its disk is slow: see slowSync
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
	slowDisk       = "disk of etcd's leader is slow"
	linkFlaps      = "master's link goes down and up"
	schedulerDies  = "scheduler killed"
	mastersStarved = "masters overloaded"
)

// What is measured on masters that are nodes.
const (
	atRest              = "at rest"
	nodeLost            = "node without power"
	primaryLost         = "database's primary without power" // a second sample of each nodeLost
	primaryLostDefaults = "database with default timers"
	nodesPressed        = "nodes under CPU and disk pressure"
)

// appFailures are those of the usual run.
func appFailures() []failure {
	return []failure{{name: atRest}, {name: nodeLost, what: silent, skips: 3}, {name: nodesPressed, what: pressed}}
}

// appSamples names the samples that have appMetrics.
func appSamples() []string { return []string{primaryLost, primaryLostDefaults, nodeLost, nodesPressed} }

// matching returns the failures in whose name a regular expression matches whole words.
func matching(pattern string) ([]failure, error) {
	words, err := regexp.Compile(`\b(?:` + pattern + `)\b`)
	if err != nil {
		return nil, err
	}
	var found []failure
	for _, f := range slices.Concat(appFailures(), failures(), []failure{{name: primaryLostDefaults, what: silent, skips: 3}}) {
		if words.MatchString(f.name) || f.name == nodeLost && words.MatchString(primaryLost) {
			found = append(found, f)
		}
	}
	if len(found) == 0 {
		return nil, errors.New("no failure has such words in its name; bench/failover/failure.go lists them")
	}
	return found, nil
}

// workload is what runs in a cluster. Each gets a cluster of its own.
type workload int

const (
	noWorkload    workload = iota // the masters are not nodes
	onlyAddons                    // hactl at rest
	applications                  // the web application and the database
	defaultTimers                 // the same, with the operator's default timers
)

func (f failure) workload(stack string) workload {
	switch f.name {
	case atRest:
		if stack == ours { // its applications need fencing, which the README's cluster does not have
			return onlyAddons
		}
		return applications
	case nodeLost, nodesPressed:
		return applications
	case primaryLostDefaults:
		return defaultTimers
	}
	return noWorkload
}

// lateLoss names a second sample of each packetLoss, without its first seconds.
const (
	lateLoss = "the same, after its first 5 s"
	late     = 5 * time.Second
)

// usualFailures are those that fit into 105 minutes, without appFailures. In this order, the
// rest after one failure is mostly filled by others that need none.
func usualFailures() []failure {
	return []failure{
		{name: control},
		{name: schedulerDies, what: killed, part: schedulerPart, at: schedulerPart, skips: 2}, // stock takes long, and the stacks differ widely
		{name: slowDisk, what: slowed, part: etcdPart, at: etcdPart, lasts: 20 * time.Second, skips: 3},
		{name: powerCut, what: silent, at: addressPart},
		{name: plannedMove, what: moved, part: addressPart, at: addressPart},
		{name: partition, what: cutOff, at: addressPart},
		{name: packetLoss, what: lossy, at: addressPart, lasts: 2 * late},
		// Longer than the 10 s for which hactl's balancer spares an overloaded server's connections.
		{name: mastersStarved, what: starved, part: apiServerPart, lasts: 12 * time.Second},
		{name: balancersDie, what: killed, part: balancerPart, at: addressPart},
		{name: linkFlaps, what: flapping, at: addressPart, lasts: 2 * flaps * flapEvery, skips: 3},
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
	if f.name == atRest {
		return stack != tuned
	}
	return stack == ours || f.part != podmasterPart && f.name != primaryLostDefaults
}

// due reports whether the failure belongs to a round, and how many of its incidents come before that.
func (f failure) due(round, repeats int) (due bool, earlier int) {
	switch f.name {
	case atRest: // before anything is deployed
		return round == 0, 0
	case nodesPressed:
		return round == repeats-1, 0
	}
	every := max(1, min(f.skips+1, repeats/fewestRepeats)) // a short run leaves out fewer
	return round%every == 0, round / every
}

func (f failure) needsDatabase() bool { return f.name == nodeLost || f.name == primaryLostDefaults }

// passes reports whether the failure ends after f.lasts, while the clients still run. No stack can
// get rid of these, so requests would be under way whenever the measurement ended.
func (f failure) passes() bool {
	return slices.Contains([]event{lossy, flapping, slowed, starved}, f.what)
}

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
