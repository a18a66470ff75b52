package keyguard

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func putOp(key string) *etcdserverpb.RequestOp {
	return &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestPut{RequestPut: &etcdserverpb.PutRequest{Key: []byte(key)}}}
}

func txnOp(ops ...*etcdserverpb.RequestOp) *etcdserverpb.RequestOp {
	return &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestTxn{RequestTxn: &etcdserverpb.TxnRequest{Success: ops}}}
}

func deleteReq(from, to string) *etcdserverpb.DeleteRangeRequest {
	return &etcdserverpb.DeleteRangeRequest{Key: []byte(from), RangeEnd: []byte(to)}
}

// strangersCalls are calls of hactl's own client, and whether they write Kubernetes' keys.
var strangersCalls = map[string]struct {
	req     any
	refused bool
}{
	"put":                     {&etcdserverpb.PutRequest{Key: []byte("/registry/secrets/term")}, true},
	"put beside":              {&etcdserverpb.PutRequest{Key: []byte("/registry.old/term")}, false},
	"put of our own":          {&etcdserverpb.PutRequest{Key: []byte("/hactl/singletons/registry/term")}, false},
	"put of the compaction":   {&etcdserverpb.PutRequest{Key: []byte("compact_rev_key")}, true},
	"txn":                     {&etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{putOp("/a"), putOp("/registry/x")}}, true},
	"txn that fails":          {&etcdserverpb.TxnRequest{Failure: []*etcdserverpb.RequestOp{putOp("/registry/x")}}, true},
	"txn in a txn":            {&etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{txnOp(txnOp(putOp("/registry/x")))}}, true},
	"txn of our own":          {&etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{putOp("/hactl/probe")}}, false},
	"read":                    {&etcdserverpb.RangeRequest{Key: []byte("/registry/x")}, false},
	"delete one":              {deleteReq("/registry/x", ""), true},
	"delete around":           {deleteReq("/a", "/z"), true},
	"delete everything":       {deleteReq("\x00", "\x00"), true},
	"delete from the middle":  {deleteReq("/registry/m", "/registry/n"), true},
	"delete up to":            {deleteReq("/a", "/registry/"), false},
	"delete behind":           {deleteReq("/registry0", "\x00"), true}, // compact_rev_key
	"delete far behind":       {deleteReq("d", "\x00"), false},
	"lease of an event":       {&etcdserverpb.LeaseRevokeRequest{ID: 1}, true},
	"lease of our own":        {&etcdserverpb.LeaseRevokeRequest{ID: 2}, false},
	"lock":                    {&v3lockpb.LockRequest{Name: []byte("/registry/secrets")}, true},
	"lock at the directory":   {&v3lockpb.LockRequest{Name: []byte("/registry")}, true},
	"unlock":                  {&v3lockpb.UnlockRequest{Key: []byte("/registry/x")}, true},
	"election":                {&v3electionpb.CampaignRequest{Name: []byte("/registry/secrets")}, true},
	"proclaim":                {&v3electionpb.ProclaimRequest{Leader: &v3electionpb.LeaderKey{Key: []byte("/registry/x")}}, true},
	"resign":                  {&v3electionpb.ResignRequest{Leader: &v3electionpb.LeaderKey{Key: []byte("/registry/x")}}, true},
	"a leader without a name": {&v3electionpb.ResignRequest{}, false},
}

func leaseOf(id int64) ([][]byte, error) {
	return map[int64][][]byte{1: {[]byte("/registry/events/e")}, 2: {[]byte("/hactl/singletons/x/waiting/m1")}}[id], nil
}

// judgement has the guard's two decisions, one of which each mutant makes wrongly.
type judgement struct {
	written  func(any) []wire.KeyRange
	mayWrite func(etcdconf.KubernetesKeys, string) bool
}

// faults returns the calls about which j is wrong.
func (j judgement) faults() []string {
	var out []string
	for name, c := range strangersCalls {
		if refused := !j.mayWrite(etcdconf.KubernetesKeys{}, etcdconf.HactlClient) && hasAny((etcdconf.KubernetesKeys{}), j.written(c.req)); refused != c.refused {
			out = append(out, name)
		}
	}
	for _, c := range []struct {
		keys   etcdconf.KubernetesKeys
		client string
		may    bool
	}{
		{etcdconf.KubernetesKeys{}, etcdconf.APIServerClient, true},
		{etcdconf.KubernetesKeys{}, etcdconf.HactlClient, false},
		{etcdconf.KubernetesKeys{}, "somebody", false},
		{etcdconf.KubernetesKeys{AnyClient: true}, "somebody", true},
		{etcdconf.KubernetesKeys{AnyClient: true}, etcdconf.HactlClient, false},
	} {
		if j.mayWrite(c.keys, c.client) != c.may {
			out = append(out, "client "+c.client)
		}
	}
	return out
}

func TestWhoWritesWhat(t *testing.T) {
	write := func(req any) []wire.KeyRange {
		return must.Get(written(req, leaseOf))(t)
	}
	right := judgement{write, etcdconf.KubernetesKeys.MayWrite}
	if faults := right.faults(); len(faults) > 0 {
		t.Errorf("judged wrongly: %q", faults)
	}
	blind := func(to func(any) bool) judgement {
		return judgement{func(req any) []wire.KeyRange {
			if to(req) {
				return nil
			}
			return write(req)
		}, etcdconf.KubernetesKeys.MayWrite}
	}
	for name, mutant := range map[string]judgement{
		"everybody may write":           {write, func(etcdconf.KubernetesKeys, string) bool { return true }},
		"all but our own client may":    {write, func(_ etcdconf.KubernetesKeys, c string) bool { return c != etcdconf.HactlClient }},
		"no client but the API servers": {write, func(_ etcdconf.KubernetesKeys, c string) bool { return c == etcdconf.APIServerClient }},
		"a range is its first key": {func(req any) []wire.KeyRange {
			if r, ok := req.(*etcdserverpb.DeleteRangeRequest); ok {
				return []wire.KeyRange{wire.OneKey(r.Key)}
			}
			return write(req)
		}, etcdconf.KubernetesKeys.MayWrite},
		"blind to transactions": blind(func(r any) bool { _, ok := r.(*etcdserverpb.TxnRequest); return ok }),
		"blind to leases":       blind(func(r any) bool { _, ok := r.(*etcdserverpb.LeaseRevokeRequest); return ok }),
		"blind to unlocking":    blind(func(r any) bool { _, ok := r.(*v3lockpb.UnlockRequest); return ok }),
	} {
		if len(mutant.faults()) == 0 {
			t.Errorf("nothing tells the mutant %q from the guard", name)
		}
	}
}

func TestKubernetesKeysFollowTheConfiguration(t *testing.T) {
	c := config.Default()
	if k := etcdconf.KubernetesKeysOf(c); k != (etcdconf.KubernetesKeys{}) || ranges(k)[0] != (wire.KeyRange{From: "/registry/", To: "/registry0"}) {
		t.Errorf("by default %+v, %q", k, ranges(k))
	}
	c.APIServer.ExtraArgs = map[string]string{"etcd-prefix": "prod/registry/", "etcd-certfile": "/own.crt"}
	if k := etcdconf.KubernetesKeysOf(c); !k.AnyClient || ranges(k)[0] != (wire.KeyRange{From: "/prod/registry/", To: "/prod/registry0"}) {
		t.Errorf("with flags of the user's: %+v, %q", k, ranges(k))
	}
}

// Of the certificates on a master, only that of the API server may write Kubernetes' keys.
func TestOnlyAPIServersWriteKubernetesKeys(t *testing.T) {
	t.Parallel()
	ms, ls, _ := membertest.TLSMasters(t, 1)
	membertest.StartAll(ms)
	client := func(name string) *clientv3.Client { return membertest.ClientWith(t, ms[0], ls[0], name) }
	ctx := membertest.Within(t)
	kube, ours := client("apiserver-etcd-client"), client("etcd/healthcheck-client")
	event := must.Get(kube.Grant(ctx, 3600))(t)
	if _, err := kube.Put(ctx, "/registry/events/e", "x", clientv3.WithLease(event.ID)); err != nil {
		t.Fatalf("the API server may not write: %v", err)
	}
	refusals := map[string]func() error{
		"put": func() error { _, err := ours.Put(ctx, "/registry/secrets/term", "{}"); return err },
		"txn": func() error {
			_, err := ours.Txn(ctx).Then(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("/registry/events/e")}, nil)).Commit()
			return err
		},
		"delete": func() error { _, err := ours.Delete(ctx, "/", clientv3.WithPrefix()); return err },
		"revoke": func() error { _, err := ours.Revoke(ctx, event.ID); return err },
		"lock": func() error {
			_, err := v3lockpb.NewLockClient(ours.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("/registry/secrets")})
			return err
		},
	}
	for name, try := range refusals {
		if err := try(); !membertest.Denied(err) {
			t.Errorf("%s by hactl's own client: %v, want a refusal", name, err)
		}
	}
	got, err := ours.Get(ctx, "/registry/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil || len(got.Kvs) != 1 {
		t.Errorf("below /registry are %v, %v; want the event alone", got, err)
	}
	mine := must.Get(ours.Grant(ctx, 60))(t)
	_, put := ours.Put(ctx, "/hactl/singletons/x/waiting/m1", "{}", clientv3.WithLease(mine.ID))
	_, revoke := ours.Revoke(ctx, mine.ID)
	_, again := ours.Revoke(ctx, mine.ID)
	if put != nil || revoke != nil || again == nil || membertest.Denied(again) {
		t.Errorf("with its own keys: put %v, revoke %v, once more %v", put, revoke, again)
	}
}
