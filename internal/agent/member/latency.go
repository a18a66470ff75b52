package member

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
)

// syncLatency measures how long this master's disk takes to sync a write. Masters exchange that by
// gossip, which only suggests a better leader: etcd decides whether to change it.
type syncLatency struct {
	gossiped atomic.Int64 // ms, rounded to steps, so that small changes are not gossiped

	sum, count float64 // at the last measurement
	now        time.Duration
	leads      time.Time // since when this master's member leads; zero: it does not
	slowChecks int       // number of checks in a row in which the disk was slow
}

// measure calculates the average since the last measurement. It needs a minimum number of writes.
func (d *syncLatency) measure(got map[string]float64) {
	sum, count := got[probe.SyncSum], got[probe.SyncCount]
	if n := count - d.count; n >= 10 && sum >= d.sum {
		d.now = time.Duration((sum - d.sum) / n * float64(time.Second))
		d.gossiped.Store(steps(d.now))
	} else if n >= 0 {
		return // they add up until there are enough
	}
	d.sum, d.count = sum, count
}

// steps rounds up to one of the steps, in milliseconds, each of which is twice the previous one.
func steps(d time.Duration) int64 {
	ms := int64(1)
	for time.Duration(ms)*time.Millisecond < d {
		ms *= 2
	}
	return ms
}

// leading returns what is known about the disk while this master's member leads. It counts as one
// more check.
func (d *syncLatency) leading(v upkeep.View, others []upkeep.Disk, now time.Time) upkeep.Leading {
	own := v.Own()
	if own == nil || own.Role != etcdadmin.Leader {
		d.leads, d.slowChecks = time.Time{}, 0
		return upkeep.Leading{}
	}
	if d.leads.IsZero() {
		d.leads = now
	}
	l := upkeep.Leading{Own: upkeep.Disk{Member: own.Name, Sync: d.now}, Since: now.Sub(d.leads)}
	for _, o := range others {
		if slices.ContainsFunc(v.Members, func(m etcdadmin.MemberStatus) bool {
			return m.Name == o.Member && m.Role == etcdadmin.Voter && m.Healthy()
		}) {
			l.Others = append(l.Others, o)
		}
	}
	d.slowChecks++
	if !l.IsSlow() {
		d.slowChecks = 0
	}
	l.Slow = d.slowChecks
	return l
}
