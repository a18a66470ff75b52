package repair

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

const (
	// outsideEvery is the pause between two checks.
	outsideEvery = 2 * time.Second
	// memberEvery is the same while this machine's member follows a leader.
	memberEvery = 10 * time.Second
	// stopWait is how long one unit may take to stop.
	stopWait = time.Minute
)

// Outsider stops this machine's units while it is not a member of the cluster, such as a master
// that was replaced while it was off. Its API server has no etcd, and its balancer an old list of
// masters: clients are better off without them. Only a linearizable answer from the same cluster
// counts. The agent keeps running, to report the reason; if the machine becomes a member again,
// its units are started again. Its Quarantine runs it, so that only one of them stops and starts units.
type Outsider struct {
	Layout  layout.Layout
	Units   []string // a master's units in the order of starting
	Client  *clientv3.Client
	Manager units.Manager
	Record  func(event.Event)
	Follows func() bool // reports whether its member follows a leader; nil: unknown

	// Tests replace these two; nil: the real ones.
	decide func(*outsideHistory, membershipAnswer, time.Time) outsideAction
	local  func(netip.Addr) bool // reports whether an address is this machine's

	history outsideHistory
	asked   time.Time
	out     bool
}

// step reports whether this machine is outside the cluster, and stops or starts its units
// accordingly.
func (o *Outsider) step(ctx context.Context, now time.Time) bool {
	if o.decide == nil {
		o.decide, o.local = (*outsideHistory).decide, etcdlock.IsLocal
	}
	every := outsideEvery
	if o.history.member && o.Follows != nil && o.Follows() {
		every = memberEvery
	}
	if now.Sub(o.asked) < every {
		return o.out
	}
	o.asked = now
	in, err := etcddata.ReadIntent(o.Layout.State())
	if err != nil || in.MemberID == "" {
		return o.out
	}
	asked, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	list, err := o.Client.MemberList(asked)
	if err != nil {
		return o.out // nobody has answered
	}
	known := collect.ReadOutside(o.Layout)
	answer := membershipAnswer{
		foreign: fmt.Sprintf("%x", list.Header.GetClusterId()) != in.ClusterID,
		removed: in.State == etcddata.Removed,
		stopped: o.out || known.Why != "",
	}
	var names []string
	why := fmt.Sprintf("member %s was removed", in.MemberID)
	for _, m := range list.Members {
		names = append(names, m.Name)
		if fmt.Sprintf("%x", m.ID) != in.MemberID {
			continue
		}
		answer.listed = true
		if at := etcdlock.RemotePeer(asked, m.PeerURLs, o.local); at != "" {
			answer.copied = true
			why = fmt.Sprintf("member %s answers at %s: this machine has a copy of its disk", in.MemberID, at)
		}
	}
	switch o.decide(&o.history, answer, now) {
	case stopUnits:
		o.out = true
		slices.Sort(names)
		known.Why = fmt.Sprintf("%s; the members are %s", why, strings.Join(names, ", "))
		o.stopRunning(ctx, known)
	case startUnits:
		o.out = !o.startStopped(ctx, known)
	case keepUnits:
	}
	return o.out
}

// stopRunning stops the running units, singletons first.
func (o *Outsider) stopRunning(ctx context.Context, known collect.Outside) {
	states, err := o.Manager.Units(ctx)
	if err != nil {
		return // try again at the next check
	}
	var running []string
	for _, unit := range slices.Backward(o.Units) {
		at := slices.IndexFunc(states, func(s units.State) bool { return s.Name == unit })
		if unit != master.Agent && at >= 0 && states[at].Active != units.Inactive {
			running = append(running, unit)
		}
	}
	for _, unit := range running {
		if !slices.Contains(known.Stopped, unit) {
			known.Stopped = append(known.Stopped, unit)
		}
	}
	// Save first: units that are stopped must be started again, whatever happens.
	if jsonfile.Compact.Write(collect.OutsideFile(o.Layout), known) != nil {
		return
	}
	for _, unit := range running {
		changeUnit(ctx, o.Record, "stop", unit, "this machine is not a member of the cluster", o.stop)
	}
}

// stop stops a unit, and first the socket that would start the unit again.
func (o *Outsider) stop(ctx context.Context, unit string) error {
	hasSocket := unit == master.Balancer || unit == master.Egress
	if m, ok := o.Manager.(interface {
		StopSocket(ctx context.Context, unit string) error
	}); ok && hasSocket {
		if err := m.StopSocket(ctx, unit); err != nil {
			return err
		}
	}
	return o.Manager.Stop(ctx, unit)
}

// startStopped starts the stopped units, and reports whether all of them run.
func (o *Outsider) startStopped(ctx context.Context, known collect.Outside) bool {
	for _, unit := range o.Units {
		if slices.Contains(known.Stopped, unit) && !changeUnit(ctx, o.Record, "start", unit, "this machine is a member again", o.Manager.Start) {
			return false
		}
	}
	return ondisk.Remove(collect.OutsideFile(o.Layout)) == nil
}

// changeUnit starts or stops a unit with f, records that, and reports whether it has worked.
func changeUnit(ctx context.Context, record func(event.Event), what, unit, why string, f func(context.Context, string) error) bool {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	err := f(ctx, unit)
	record(event.Event{Source: sourceWatchdog, Unit: unit, Action: what, Reason: why, Result: event.ResultOf(err)})
	return err == nil
}
