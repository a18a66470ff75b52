package etcdcluster

import (
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
)

// A change of the members that etcd refuses is in its log all the same, and is not checked again when
// a restart reads that (applyConfChange in etcd's server.go). The member would then dial a learner that
// was never added, for as long as it runs. A change can be refused when two masters join at the same
// time.

// errRefusedLearner ends a server that dials such a learner, so that it is started again.
var errRefusedLearner = errors.New("the log has added a learner that the cluster refused")

// forgetRefusedChange makes etcd write a snapshot, so that a restart does not read the change again.
// It must run in the goroutine that applies the log, which etcd begins just before it has started.
func (m *Member) forgetRefusedChange(started <-chan struct{}) bool {
	select {
	case <-started:
		m.server.Load().ForceSnapshot()
		return true
	case <-time.After(time.Second): // the start has failed, and waits for this goroutine
		return false
	}
}

// replayedAddition is called when a restart reads that the member with this ID was added. If the
// database has never heard of it, the last process was killed before the snapshot. etcd cannot drop
// such a peer, so the server writes the snapshot now, and starts again.
func (m *Member) replayedAddition(id string, plan startPlan, started <-chan struct{}) {
	if plan.restart && !slices.Contains(plan.known, id) && m.forgetRefusedChange(started) {
		latest.Wake(m.refusedLearner)
	}
}
