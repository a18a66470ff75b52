package etcdcluster

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
)

// The fault that this restart prevents: a member that joins a restored cluster hangs until etcd's publish timeout
// (TestANewMemberOfARestoredClusterDoesNotHang).
//
// A new member publishes its name, and serves once it has applied that entry (publishV3 in etcd's
// server.go). If the leader applies the entry first and then sends a snapshot, the entry never
// arrives on its own, and etcd waits seven seconds for it. A restart publishes again immediately.

// errNameInSnapshot ends a server that waits for an entry which it already has.
var errNameInSnapshot = errors.New("the publish entry arrived in a snapshot")

const (
	nameCheckEvery = 20 * time.Millisecond
	// nameGrace is how long it may take from an applied name until etcd is ready.
	nameGrace = 200 * time.Millisecond
	// maxReopened is the size of the largest database that is opened again faster than etcd tries
	// again.
	maxReopened = 1 << 30
)

// publishIsStuck returns true as soon as the server has its name but is not ready, and false when it is ready or ctx
// ends.
func publishIsStuck(ctx context.Context, ready <-chan struct{}, named func() bool) bool {
	tick := time.NewTicker(nameCheckEvery)
	defer tick.Stop()
	var since time.Time
	for {
		select {
		case <-ctx.Done():
			return false
		case <-ready:
			return false
		case now := <-tick.C:
			switch {
			case !named():
			case since.IsZero():
				since = now
			case now.Sub(since) >= nameGrace:
				return true
			}
		}
	}
}

// hasName reports whether the server knows its own name from the cluster, and could be restarted
// quickly.
func hasName(s *etcdserver.EtcdServer) bool {
	self := s.Cluster().Member(s.MemberID())
	return self != nil && self.Name != "" && s.Backend().Size() <= maxReopened
}
