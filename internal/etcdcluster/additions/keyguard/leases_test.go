package keyguard

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

const (
	term  = layout.KeySingletons + "x/term"
	addon = layout.KeyAddonsWanted + "x"
)

func getReq(from, to string) *etcdserverpb.RangeRequest {
	return &etcdserverpb.RangeRequest{Key: []byte(from), RangeEnd: []byte(to)}
}

func getOp(key string) *etcdserverpb.RequestOp {
	return &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestRange{RequestRange: getReq(key, "")}}
}

func watchReq(from, to string) *etcdserverpb.WatchRequest {
	return &etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{
		CreateRequest: &etcdserverpb.WatchCreateRequest{Key: []byte(from), RangeEnd: []byte(to)},
	}}
}

func compareReq(from, to string) *etcdserverpb.TxnRequest {
	return &etcdserverpb.TxnRequest{Compare: []*etcdserverpb.Compare{{Key: []byte(from), RangeEnd: []byte(to)}}}
}

// limitedCalls are calls of a client with OrgLeases, and whether they are allowed.
var limitedCalls = map[string]struct {
	req     any
	allowed bool
}{
	"read a lease":           {getReq(term, ""), true},
	"list the leases":        {getReq("/hactl/singletons/", "/hactl/singletons0"), true},
	"take a lease":           {membertest.PutIf(term, 0), true},
	"delete a lease":         {deleteReq(term, ""), true},
	"watch a lease":          {watchReq(term, term+"z"), true},
	"end a watch":            {&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CancelRequest{}}, true},
	"grant":                  {&etcdserverpb.LeaseGrantRequest{}, true},
	"keep alive":             {&etcdserverpb.LeaseKeepAliveRequest{}, true},
	"revoke its own":         {&etcdserverpb.LeaseRevokeRequest{ID: 2}, true},
	"list the members":       {&etcdserverpb.MemberListRequest{}, true},
	"write an add-on":        {&etcdserverpb.PutRequest{Key: []byte(addon)}, false},
	"write beside":           {&etcdserverpb.PutRequest{Key: []byte("/hactl/singletons0")}, false},
	"read a Secret":          {getReq("/registry/secrets/a/b", ""), false},
	"read without a key":     {getReq("", ""), false},
	"list from before":       {getReq("/hactl/", term), false},
	"list a little too far":  {getReq(term, "/hactl/singletons0\x00"), false},
	"list to the end":        {getReq(term, "\x00"), false},
	"delete to the end":      {deleteReq(term, "\x00"), false},
	"watch to the end":       {watchReq(term, "\x00"), false},
	"compare the token":      {compareReq(layout.KeyToken, ""), false},
	"compare to the end":     {compareReq(term, "\x00"), false},
	"write in a txn":         {&etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{putOp(term), putOp(addon)}}, false},
	"read if a txn fails":    {&etcdserverpb.TxnRequest{Failure: []*etcdserverpb.RequestOp{getOp(addon)}}, false},
	"read in a nested txn":   {&etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{txnOp(txnOp(getOp(addon)))}}, false},
	"revoke another's":       {&etcdserverpb.LeaseRevokeRequest{ID: 1}, false},
	"list a lease's keys":    {&etcdserverpb.LeaseTimeToLiveRequest{ID: 1, Keys: true}, false},
	"compact":                {&etcdserverpb.CompactionRequest{}, false},
	"add a member":           {&etcdserverpb.MemberAddRequest{}, false},
	"turn authentication on": {&etcdserverpb.AuthEnableRequest{}, false},
	"lock":                   {&v3lockpb.LockRequest{Name: []byte(term)}, false},
}

func TestWhatALeaseClientMayDo(t *testing.T) {
	keysOf := func(req any) []wire.KeyRange {
		return must.Get(touched(req, leaseOf))(t)
	}
	right := func(req any) bool { return onlyLeases(keysOf(req)) }
	faults := func(allows func(any) bool) (names []string) {
		for name, c := range limitedCalls {
			if allows(c.req) != c.allowed {
				names = append(names, name)
			}
		}
		return names
	}
	if wrong := faults(right); len(wrong) > 0 {
		t.Errorf("judged wrongly: %q", wrong)
	}
	blindInTxn := func(forget func(*etcdserverpb.TxnRequest)) func(any) bool {
		return func(req any) bool {
			if txn, ok := req.(*etcdserverpb.TxnRequest); ok {
				txn = proto.CloneOf(txn)
				forget(txn)
				return right(txn)
			}
			return right(req)
		}
	}
	for name, mutant := range map[string]func(any) bool{
		"only writes count": func(req any) bool { keys, _ := written(req, leaseOf); return onlyLeases(keys) },
		"a range is its first key": func(req any) bool {
			return !slices.ContainsFunc(keysOf(req), func(r wire.KeyRange) bool { return !onlyLeases([]wire.KeyRange{wire.OneKey([]byte(r.From))}) })
		},
		"an unknown request is harmless": func(req any) bool { return right(req) || slices.Contains(keysOf(req), wire.KeyRange{}) },
		"blind to comparisons":           blindInTxn(func(r *etcdserverpb.TxnRequest) { r.Compare = nil }),
		"blind to a failed transaction":  blindInTxn(func(r *etcdserverpb.TxnRequest) { r.Failure = nil }),
		"blind to watches":               func(req any) bool { _, is := req.(*etcdserverpb.WatchRequest); return is || right(req) },
		"blind to revocations":           func(req any) bool { _, is := req.(*etcdserverpb.LeaseRevokeRequest); return is || right(req) },
	} {
		if len(faults(mutant)) == 0 {
			t.Errorf("nothing tells the mutant %q from the guard", name)
		}
	}
}

// limitedTLS returns the configuration of a master's podmasters.
func limitedTLS(t *testing.T, l layout.Layout) *tls.Config {
	t.Helper()
	file := filepath.Join(l.PKI(), pki.LeasesFile)
	return must.Get(pki.ClientTLS(pki.Files{Cert: file, Key: file, CA: etcdconf.ClientFiles(l).CA}))(t)
}

// A podmaster works with a limited certificate, which opens nothing else. That also holds while the member is
// defragmented, and passes calls on with its own certificate.
func TestALeaseClientReachesOnlyLeases(t *testing.T) {
	t.Parallel()
	ms, ls, _ := membertest.TLSMasters(t, 3)
	membertest.StartAll(membertest.MakeCalm(ms))
	m, ctx := ms[0], membertest.Within(t)
	conf, full := limitedTLS(t, ls[0]), membertest.ClientWith(t, m, ls[0], "etcd/healthcheck-client")
	others := must.Get(full.Grant(ctx, 3600))(t)
	must.Get(full.Put(ctx, addon, "kept", clientv3.WithLease(others.ID)))(t)

	conn := must.Get(wire.Dial(m.Cfg.ClientURL, conf))(t)
	defer conn.Close()
	kv, maintenance := etcdserverpb.NewKVClient(conn), etcdserverpb.NewMaintenanceClient(conn)
	refused := func(when string) {
		ctx := membertest.Within(t)
		_, write := kv.Put(ctx, &etcdserverpb.PutRequest{Key: []byte(addon)})
		_, read := kv.Range(ctx, getReq(addon, ""))
		_, compare := kv.Txn(ctx, compareReq(addon, ""))
		_, revoke := etcdserverpb.NewLeaseClient(conn).LeaseRevoke(ctx, &etcdserverpb.LeaseRevokeRequest{ID: int64(others.ID)})
		_, remove := etcdserverpb.NewClusterClient(conn).MemberRemove(ctx, &etcdserverpb.MemberRemoveRequest{ID: 1})
		snapshots := must.Get(maintenance.Snapshot(ctx, &etcdserverpb.SnapshotRequest{}))(t)
		_, snapshot := snapshots.Recv()
		lists, err := kv.RangeStream(ctx, getReq(addon, ""))
		must.Do(t, err)
		_, list := lists.Recv()
		for name, err := range map[string]error{
			"write": write, "read": read, "compare": compare, "revoke": revoke, "remove a member": remove, "snapshot": snapshot, "list": list,
		} {
			if !membertest.Denied(err) {
				t.Errorf("%s %s: %v, want a refusal", name, when, err)
			}
		}
		// The second watch of a stream is checked like the first.
		watch, err := etcdserverpb.NewWatchClient(conn).Watch(ctx)
		must.Do(t, err)
		must.Do(t, watch.Send(watchReq(term, "")))
		_, err = watch.Recv()
		must.Do(t, err)
		must.Do(t, watch.Send(watchReq(addon, "")))
		if answer, err := watch.Recv(); !membertest.Denied(err) {
			t.Errorf("watch %s: %v, %v, want a refusal", when, answer, err)
		}
	}
	refused("as usual")
	campaign(t, m.Cfg.ClientURL, conf, "usual")

	release := m.Hold()
	ended := m.Defragment(full)
	refused("during a defragmentation")
	campaign(t, m.Cfg.ClientURL, conf, "detoured")
	release()
	must.Do(t, <-ended)
	if got, err := full.Get(membertest.Within(t), addon); err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "kept" {
		t.Errorf("the add-on is now %v, %v", got, err)
	}
}

// campaign makes each kind of call that podmaster makes.
func campaign(t *testing.T, endpoint string, conf *tls.Config, name string) {
	t.Helper()
	ctx, cancel := context.WithCancel(membertest.Within(t))
	defer cancel()
	client := must.Get(etcdlock.Dial(etcdlock.Config{Endpoints: []string{endpoint}, TLS: conf}))(t)
	defer client.Close()
	lock := must.Get(client.Lock(name))(t)
	must.Do(t, client.Check(ctx))
	must.Get(client.Members(ctx))(t)
	presence := must.Get(lock.Register(ctx, etcdlock.Candidate{Name: "m1", ID: "1"}, nil))(t)
	free := must.Get(lock.Read(ctx))(t)
	changes := lock.Watch(ctx, free)
	held := must.Get(lock.Take(ctx, free, lease.Claim{ID: "1", Holder: "m1", TTL: time.Minute}))(t)
	if taken := <-changes; taken.Holder != "m1" {
		t.Errorf("the watch shows %+v", taken)
	}
	must.Get(etcdlock.List(ctx, client, false))(t)
	must.Do(t, lock.Move(ctx, "m2", "test"))
	must.Do(t, held.Release(ctx, lease.Release{}))
	must.Do(t, presence.Withdraw(ctx))
}
