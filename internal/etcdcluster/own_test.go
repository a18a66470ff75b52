package etcdcluster

import (
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/backlog"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestTheBacklogIsWhatAWatchDelivers(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	cl, ctx, large := m.Client(), membertest.Within(t), strings.Repeat("v", 600<<10)
	var last int64
	for range 4 { // each transaction is larger than a page
		must.Get(cl.Txn(ctx).Then(clientv3.OpPut("k/a", large), clientv3.OpPut("k/b", large), clientv3.OpPut("k/c", "")).Commit())(t)
		last = must.Get(cl.Delete(ctx, "k/", clientv3.WithPrefix()))(t).Header.GetRevision()
	}
	fetch := func(from int64) (page *backlog.Page) {
		testwait.For(t, "the socket", membertest.Patience, func() (err error) {
			page, err = backlog.Fetch(ctx, m.Cfg.StateDir, from)
			return err
		})
		return page
	}
	for from := int64(2); from < last; from++ {
		got := fetch(from).GetEvents()
		m.Server().Backend().ForceCommit() // the last rows are then both in the file and in a cached buffer
		if len(got) != 6 {
			t.Fatalf("the page from revision %d has %d events, want two revisions with three each", from, len(got))
		}
		want := (<-cl.Watch(ctx, "k/", clientv3.WithPrefix(), clientv3.WithRev(from))).Events[:len(got)]
		if !slices.EqualFunc(got, want, func(a, b *mvccpb.Event) bool { return proto.Equal(a, b) }) {
			t.Errorf("the page from revision %d differs from a watch", from)
		}
	}
	must.Get(cl.Compact(ctx, last, clientv3.WithCompactPhysical()))(t)
	if page := fetch(last - 1); page.GetCompactRevision() != last || len(page.GetEvents()) > 0 {
		t.Errorf("before the compaction: %v", page)
	}
	if at, after := fetch(last), fetch(last+5); len(at.GetEvents()) != 3 || proto.Size(after) > 0 {
		t.Errorf("at the compaction: %v; in the future: %v", at, after)
	}
}
