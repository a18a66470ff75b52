package config

import (
	"fmt"
	"slices"
	"strings"
)

// Addition is something that hactl adds to upstream's etcd, and that can be turned off.
type Addition string

// The additions, as they are named in etcd.disable.
const (
	EarlyElection Addition = "earlyElection" // members elect a leader as soon as the old one's process is lost
	GrayFailover  Addition = "grayFailover"  // a member with a slow disk or lost packets gives way to the others
	RepeatWrites  Addition = "repeatWrites"  // writes that are lost with a leader are proposed again
	StandIn       Addition = "standIn"       // another member answers an API server whose own is down
	Detour        Addition = "detour"        // another member answers the clients of one that is defragmented
	AutoRebuild   Addition = "autoRebuild"   // an agent replaces its member if that cannot continue with its data
)

// Additions returns all additions.
func Additions() []Addition {
	return []Addition{EarlyElection, GrayFailover, RepeatWrites, StandIn, Detour, AutoRebuild}
}

// Uses reports whether an addition is on.
func (e Etcd) Uses(a Addition) bool { return !e.Stock && !slices.Contains(e.Disable, a) }

// Disabled returns the additions that are off, in the order of Additions.
func (e Etcd) Disabled() []Addition { return slices.DeleteFunc(Additions(), e.Uses) }

func (k *checker) disable(e Etcd) {
	var names []string
	for _, a := range Additions() {
		names = append(names, string(a))
	}
	for i, a := range e.Disable {
		if slices.Contains(Additions(), a) {
			continue
		}
		field := fmt.Sprintf("etcd.disable[%d]", i)
		if near := nearest(string(a), names); near != "" {
			k.bad(field, a, "unknown addition; did you mean %s?", near)
		} else {
			k.bad(field, a, "must be one of %s; etcd.stock: true turns them all off", strings.Join(names, ", "))
		}
	}
}
