package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/drill/history"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// keys uses a member as a key store, and creates keys like Kubernetes.
type keys struct{ *clientv3.Client }

func (k keys) Write(ctx context.Context, name string) (int64, error) {
	key := "history/" + name
	done, err := k.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).Then(clientv3.OpPut(key, "v")).Commit()
	if err != nil {
		return 0, err
	}
	if !done.Succeeded {
		return 0, errors.New("it is there already")
	}
	return done.Header.GetRevision(), nil
}

func (k keys) Read(ctx context.Context) (history.Seen, error) {
	got, err := k.Get(ctx, "history/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return history.Seen{}, err
	}
	seen := history.Seen{Revision: got.Header.GetRevision(), Written: map[string]int64{}}
	for _, kv := range got.Kvs {
		seen.Written[strings.TrimPrefix(string(kv.Key), "history/")] = kv.ModRevision
	}
	return seen, nil
}

// Two of five masters are left, and the command is first run on the one with older data. It names
// the other one, and succeeds there. Clients read and write the whole time, and their results
// must be linearizable.
func TestTheNewestDataAreElsewhere(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 5)
	var stores []history.Store
	for _, h := range hosts {
		stores = append(stores, keys{client(t, c, h)})
	}
	var past history.History
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); past.Run(ctx, stores...) }()
	defer func() { stop(); <-done }()
	progress := func(what string) {
		t.Helper()
		before := past.Acknowledged()
		testwait.For(t, "writes "+what, patience, func() error {
			if n := past.Acknowledged() - before; n < 50 {
				return fmt.Errorf("%d were acknowledged", n)
			}
			return nil
		})
	}
	m4, m5 := hosts[3], hosts[4]
	progress("by all")
	m5.end(syscall.SIGKILL)
	progress("without m5")
	testwait.For(t, "m4 to have them", patience, func() error { return past.Read(t.Context(), stores[3]) }) // m1 to m3 are a quorum
	kill(hosts[:3])
	testwait.For(t, "m4 to be without a leader", patience, func() error { // as the leader, it would send its log to m5
		if st := etcdadmin.Observe(t.Context(), []string{c.Masters[3].EtcdClientURL()}, clientTLS(t, m4))[0]; !st.Reachable || st.LeaderID != "" {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	m5.start()
	on4 := Config{Cluster: c, Layout: m4.l, Self: m4.name, Lost: []string{"m1", "m2", "m3"}, Manager: startAgent(t, c, m4), Say: t.Logf}
	on5 := Config{Cluster: c, Layout: m5.l, Self: m5.name, Lost: on4.Lost, Manager: startAgent(t, c, m5), Say: t.Logf}

	var kept int64
	testwait.For(t, "both to say what they have", patience, func() error {
		ms, f, err := Find(t.Context(), on5)
		if err != nil {
			return err
		}
		if kept = ms[3].Revision; f.Newest != m4.name || kept == 0 || kept <= ms[4].Revision {
			return fmt.Errorf("%+v of %+v", f, ms)
		}
		return nil
	})
	before := m5.data()
	_, err := Run(t.Context(), on5)
	if exitcode.Of(err) != exitcode.Refused || exitcode.HintOf(err) != "on m4: hactl recover --lost m1,m2,m3" {
		t.Fatalf("on the master with older data: %v", err)
	}
	if now := m5.data(); now.ClusterID != before.ClusterID || now.MemberID != before.MemberID {
		t.Errorf("m5 had %+v, and has %+v", before, now)
	}
	must.Do(t, past.Recovered(kept, func() (int64, error) {
		r, err := Run(t.Context(), on4)
		return r.Raised, err
	}))
	progress("after the recovery")
	testwait.For(t, "m5 to join", patience, func() error {
		ms, err := etcdadmin.New(etcdadmin.Config{Endpoints: []string{c.Masters[3].EtcdClientURL()}, TLS: clientTLS(t, m4)}).Members(t.Context())
		if well, all := etcdadmin.Voters(ms); err != nil || well != 2 || all != 2 {
			return fmt.Errorf("%d of %d: %+v, %w", well, all, ms, err)
		}
		return nil
	})
	progress("with m5")
	stop()
	<-done
	for _, s := range stores[3:] {
		testwait.For(t, "a last read", patience, func() error { return past.Read(t.Context(), s) }) // Check judges what it has seen
	}
	r, err := past.Check()
	t.Logf("measure: %+v", r)
	if err != nil {
		t.Error(err)
	}
}
