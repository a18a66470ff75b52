package restart

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/master"
)

// Part is what goes down on the master that asks.
type Part int

// The parts.
const (
	Other Part = iota // a unit that the cluster can always do without, such as a podmaster
	Etcd
	APIServer
	Balancer
	Host // the whole machine
)

// includes reports whether other goes down when p does.
func (p Part) includes(other Part) bool { return p == other || p == Host }

// PartOf returns the part that a unit is. The name has no ".service".
func PartOf(unit string) Part {
	return map[string]Part{master.Etcd: Etcd, master.APIServer: APIServer, master.Balancer: Balancer}[unit]
}

// Urgency says why a part goes down, and so which outage is acceptable.
type Urgency int

// The urgencies.
const (
	// Optional can wait forever, and accepts no outage: a leak, a reboot, a drill.
	Optional Urgency = iota
	// Planned was ordered by an administrator: a new configuration, binary or key. It accepts an outage
	// that waiting cannot avoid, as in a cluster of one.
	Planned
	// Hung is for a part that seems not to work. The diagnosis may be wrong, so it must not cost etcd a
	// quorum that it has.
	Hung
	// Upgrade begins a step after which the part may not come back, so everything must be healthy.
	Upgrade
)

// May returns nil if the part may go down now, or else an error that says what the cluster would lose.
func May(v View, part Part, urgency Urgency) error {
	if v.Maintenance != "" && urgency == Upgrade {
		return errors.New(v.Maintenance + " is in maintenance")
	}
	if err := may(v, part, urgency); err != nil || v.Maintenance == "" {
		return err
	}
	v.Members, v.APIServers, v.Balancers = v.discounting(v.Members), v.discounting(v.APIServers), v.discounting(v.Balancers)
	if may(v, part, urgency) != nil {
		return errors.New(v.Maintenance + " is in maintenance, and may go down at any time")
	}
	return nil
}

// may is May without regard to maintenance.
func may(v View, part Part, urgency Urgency) error {
	var why []string
	if urgency == Upgrade {
		why = v.unhealthy()
	} else {
		if part.includes(Etcd) {
			why = append(why, v.memberNeeded(urgency)...)
		}
		if part.includes(APIServer) && urgency != Hung && needed(v.APIServers, urgency) {
			why = append(why, "no other API server is ready")
		}
		// Only a planned restart can change the balancer's socket. In any other, systemd keeps it open.
		if part == Balancer && urgency == Planned && needed(v.Balancers, urgency) {
			why = append(why, "no other load balancer serves")
		}
	}
	if len(why) == 0 {
		return nil
	}
	return errors.New(strings.Join(why, "; "))
}

// memberNeeded says why etcd cannot do without our member, if so.
func (v View) memberNeeded(urgency Urgency) []string {
	var voters, others, joining int // others and joining count healthy members, not our own
	var ownUp bool
	var down []string
	for _, m := range v.Members {
		if !m.Learner {
			voters++
		}
		switch {
		case m.Own:
			ownUp = m.Up
		case m.Learner && m.Up:
			joining++
		case m.Learner:
		case m.Up:
			others++
		default:
			down = append(down, m.Name)
		}
	}
	switch {
	case others >= majority.Of(voters):
		return nil
	case !v.Quorum && urgency == Hung, !v.Quorum && urgency == Planned && !ownUp:
		return nil // there is no quorum to lose
	case len(down) > 0:
		return []string{"etcd would lose its quorum; unreachable or without a leader: " + strings.Join(down, ", ")}
	case urgency != Planned:
		return []string{fmt.Sprintf("etcd has %d voter(s), and cannot do without any of them", voters)}
	case majority.Tolerates(voters+joining) > 0:
		return []string{"etcd would lose its quorum until its learner is promoted"}
	}
	return nil // one or two voters always lose it
}

// needed reports whether none of the other servers is up. A planned restart minds that only if ours is
// up, and there is another to wait for.
func needed(servers []Instance, urgency Urgency) bool {
	var ownUp, awaited bool
	for _, s := range servers {
		switch {
		case s.Own:
			ownUp = s.Up
		case s.Up:
			return false
		case !s.NoMember:
			awaited = true
		}
	}
	worthWaiting := ownUp && awaited
	return urgency != Planned || worthWaiting
}

// unhealthy lists everything that does not work.
func (v View) unhealthy() []string {
	var why []string
	if !v.Quorum {
		why = append(why, "etcd has no quorum")
	}
	for _, m := range v.Members {
		if !m.Up || m.Learner {
			why = append(why, "etcd member "+m.Name+" is not a healthy voter")
		}
	}
	for _, s := range v.APIServers {
		if !s.Up {
			why = append(why, "the API server of "+s.Name+" is not ready")
		}
	}
	for _, name := range v.Unheld {
		why = append(why, "nobody runs "+name)
	}
	return why
}
