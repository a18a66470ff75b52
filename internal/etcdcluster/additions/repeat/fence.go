package repeat

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/pkg/v3/traceutil"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// MaxCompares is how many comparisons etcd allows in a transaction.
const MaxCompares = 128

// maxLookBack is how many revisions are searched for a key that may have been created.
const maxLookBack = 10_000

// fence is this member's key below layout.KeyFences. A write can be proposed on the condition that the key
// still has its present revision. After the key has been written again, the proposal has no
// effect, however late it arrives.
type fence interface {
	// behind returns txn with that condition, and the revision; nil if that is impossible.
	behind(txn *pb.TxnRequest) (*pb.TxnRequest, int64)
	// move writes the key again if it still has the revision from. It returns when this member
	// has applied that.
	move(ctx context.Context, from int64) error
	// moved reports whether the key no longer has the revision from.
	moved(from int64) bool
	// revision returns the revision of the member's store.
	revision() int64
	// existed reports whether a key that txn wants to create may have existed at any revision after
	// since.
	existed(txn *pb.TxnRequest, since int64) bool
}

// memberFence is the fence in the member's own store.
type memberFence struct {
	server *etcdserver.EtcdServer
	key    []byte
	at     atomic.Int64 // the revision; the store may have a newer one
	moving sync.Mutex
	asking sync.Mutex // so that an older answer of the store does not replace a newer one
}

func newFence(s *etcdserver.EtcdServer) *memberFence {
	f := &memberFence{server: s, key: []byte(layout.KeyFences + wire.ID(uint64(s.MemberID())))}
	f.moved(0)
	return f
}

func (f *memberFence) behind(txn *pb.TxnRequest) (*pb.TxnRequest, int64) {
	// With etcd's authentication the client might not be allowed to read the key.
	if len(txn.Compare) >= MaxCompares || f.server.AuthStore().IsAuthEnabled() {
		return nil, 0
	}
	at := f.at.Load()
	return &pb.TxnRequest{Success: txn.Success, Failure: txn.Failure, Compare: append(txn.Compare[:len(txn.Compare):len(txn.Compare)], &pb.Compare{
		Key: f.key, Target: pb.Compare_MOD, Result: pb.Compare_EQUAL, TargetUnion: &pb.Compare_ModRevision{ModRevision: at},
	})}, at
}

func (f *memberFence) move(ctx context.Context, from int64) error {
	ctx, cancel := context.WithTimeout(ctx, lateAnswer) // this write may be lost, too
	defer cancel()
	f.moving.Lock() // one write is enough for all lost proposals
	defer f.moving.Unlock()
	if f.moved(from) { // perhaps by a write that was not answered in time
		return nil
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("wait to move the fence of lost writes: %w", err)
	}
	if _, err := f.server.Put(ctx, &pb.PutRequest{Key: f.key}); err != nil {
		return fmt.Errorf("move the fence of lost writes: %w", err)
	}
	if !f.moved(from) {
		return errors.New("somebody has deleted the fence of lost writes")
	}
	return nil
}

func (f *memberFence) moved(from int64) bool {
	f.asking.Lock()
	defer f.asking.Unlock()
	if r, err := f.server.KV().Range(context.Background(), f.key, nil, mvcc.RangeOptions{}); err == nil {
		at := int64(0) // it was never written, or somebody has deleted it
		if len(r.KVs) > 0 {
			at = r.KVs[0].ModRevision
		}
		f.at.Store(at)
	}
	return f.at.Load() != from
}

func (f *memberFence) revision() int64 {
	read := f.server.KV().Read(mvcc.SharedBufReadTxMode, traceutil.TODO()) // the other mode copies what was last written
	defer read.End()
	return read.Rev()
}

func (f *memberFence) existed(txn *pb.TxnRequest, since int64) bool {
	read := f.server.KV().Read(mvcc.ConcurrentReadTxMode, traceutil.TODO())
	defer read.End()
	if read.Rev()-since > maxLookBack {
		return true
	}
	for _, c := range txn.Compare {
		if !asksRevision(c) || c.GetModRevision() != 0 {
			continue
		}
		for rev := read.Rev(); rev > since; rev-- {
			if r, err := read.Range(context.Background(), c.Key, nil, mvcc.RangeOptions{Rev: rev, CountOnly: true}); err != nil || r.Count > 0 {
				return true
			}
		}
	}
	return false
}
