package election

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// ErrNoOtherVoter is returned if there is no other voter to turn to.
var ErrNoOtherVoter = errors.New("no other voter can be reached")

// HandOver transfers the leadership from s to another voter whose peer port accepts connections,
// and returns the new leader.
func HandOver(ctx context.Context, cfg etcdconf.Config, s *etcdserver.EtcdServer) (types.ID, error) {
	err := ErrNoOtherVoter
	for _, other := range s.Cluster().Members() {
		if other.ID == s.MemberID() || other.IsLearner || !listens(ctx, other.PeerURLs) {
			continue
		}
		// Raft itself gives up after an election timeout.
		try, cancel := context.WithTimeout(ctx, cfg.Election+2*cfg.Heartbeat)
		merr := s.MoveLeader(try, uint64(s.MemberID()), uint64(other.ID))
		cancel()
		if lead := s.Leader(); lead != 0 && lead != s.MemberID() {
			return lead, nil // this one, or another that was elected meanwhile
		}
		err = fmt.Errorf("to %s: %w", wire.MemberName(s.Cluster(), other.ID), merr)
		if ctx.Err() != nil {
			break
		}
	}
	return 0, err
}

// listens reports whether one of the URLs accepts connections.
func listens(ctx context.Context, urls []string) bool {
	d := net.Dialer{Timeout: 300 * time.Millisecond}
	for _, u := range urls {
		if c, err := d.DialContext(ctx, "tcp", wire.HostPort(u)); err == nil {
			_ = c.Close()
			return true
		}
	}
	return false
}
