package stream

import (
	"context"
	"crypto/sha256"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// The goal is counted in ticks here, so that the machine's speed does not matter: the first tick after a write
// sends it to the destination, even if etcd has stopped by then, and leaves the upload half of the goal unless
// etcd is slow.
func TestAWriteLeavesWithinTheGoal(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	w := New(s.config(s.etcd.Members[0], new(atomic.Bool)))
	if waits := w.cfg.Tick + callWait; Goal != 5*time.Second || waits > Goal/2 {
		t.Errorf("a write may wait %v for its tick, and the goal is %v; the manual promises 5s", waits, Goal)
	}
	w.cfg.Linger = time.Hour
	var id string
	s.eventually("the backups' ID", func(ctx context.Context) (err error) { id, err = s.ledger.ID(ctx); return err })
	const revision = 2
	byHand := &term{Writer: w, id: id, keys: s.keys, read: revision - 1, heartbeats: heartbeats{w.cfg.Prefix, map[string][sha256.Size]byte{}}}
	write := &mvccpb.KeyValue{Key: []byte("/registry/k"), CreateRevision: revision, ModRevision: revision, Version: 1}
	must.Do(s.t, byHand.add(t.Context(), chain.Revision{Number: revision, Events: []*mvccpb.Event{{Kv: write}}}))

	s.etcd.Members[0].Stop()
	must.Get(byHand.tick(t.Context()))(t)
	if byHand.uploaded == nil {
		t.Fatal("the tick has begun no upload")
	}
	must.Do(s.t, <-byHand.uploaded)
	if pieces, err := chain.List(t.Context(), chain.FolderOf(s.target, id), revision); len(pieces) != 1 || err != nil {
		t.Errorf("the destination has %v, %v", pieces, err)
	}
}
