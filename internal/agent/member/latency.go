package member

import (
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/agent/probe"
)

// syncLatency measures how long this master's disk takes to sync a write, for the status, and for agents of
// 0.5.0, which choose the next leader by it.
type syncLatency struct {
	gossiped atomic.Int64 // ms, rounded to steps, so that small changes are not gossiped

	sum, count float64 // at the last measurement
}

// measure calculates the average since the last measurement. It needs a minimum number of writes.
func (d *syncLatency) measure(got map[string]float64) {
	sum, count := got[probe.SyncSum], got[probe.SyncCount]
	if n := count - d.count; n >= 10 && sum >= d.sum {
		d.gossiped.Store(steps(time.Duration((sum - d.sum) / n * float64(time.Second))))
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
