package etcdadmin

import (
	"context"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// SnapshotSource returns the best member for a snapshot, which is a follower, to spare the
// leader. It also returns all members.
func (a *Admin) SnapshotSource(ctx context.Context) (MemberStatus, []MemberStatus, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return MemberStatus{}, nil, err
	}
	m, err := snapshotSource(ms, a.ownID())
	return m, ms, err
}

// Stream writes a snapshot of m's data, in the format of etcd's own tools, to the writer that
// begin returns. begin is called once, with the size. The snapshot contains all writes up to
// m's Revision. Stream returns the SHA-256 of everything that it wrote, in hexadecimal, or an
// error if the hash in the snapshot was wrong.
func (a *Admin) Stream(ctx context.Context, m MemberStatus, begin func(size int64) (io.Writer, error)) (string, error) {
	var s Snapshot
	if err := a.fetch(ctx, m, &s, begin, nil); err != nil {
		return "", fmt.Errorf("take a snapshot of %s: %w", nameOf(m), err)
	}
	return s.whole, nil
}

// fetch writes a snapshot of m's data to the writer that begin returns.
func (a *Admin) fetch(ctx context.Context, m MemberStatus, s *Snapshot, begin func(size int64) (io.Writer, error), progress func(done, total int64)) error {
	if m.IDText != "" && m.IDText == a.ownID() {
		ctx, cancel := context.WithTimeout(ctx, SnapshotTimeout)
		defer cancel()
		if err := s.receiveOwn(ctx, a.cfg.StateDir, begin, progress); !errors.Is(err, errNotOwn) {
			return err
		}
	}
	return a.callFor(ctx, SnapshotTimeout, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		return s.receive(ctx, conn, begin, progress)
	})
}

// CountKeys returns the number of m's keys at its Revision.
func (a *Admin) CountKeys(ctx context.Context, m MemberStatus) (int64, error) {
	var n int64
	err := a.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		all := []byte{0} // from the first key to the last
		resp, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{
			Key: all, RangeEnd: all, Revision: m.Revision, CountOnly: true, Serializable: true,
		})
		n = resp.GetCount()
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("count the keys of %s: %w", nameOf(m), plainError(err))
	}
	return n, nil
}
