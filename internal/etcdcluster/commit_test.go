package etcdcluster

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const nodeLease = "/registry/leases/kube-node-lease/n1"

func TestOnlyRenewalsWaitForTheirCommit(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	s, client := m.Server(), m.Client()
	put := func(key, value string) { must.Get(client.Put(t.Context(), key, value))(t) }
	awaitCommit := func() {
		must.Get(client.Get(t.Context(), "barrier"))(t) // a write is answered before its index counts as applied
		applied := s.AppliedIndex()
		testwait.For(t, "a commit", membertest.Patience, func() error {
			if index, _ := schema.ReadConsistentIndex(s.Backend().ReadTx()); index < applied {
				return fmt.Errorf("entry %d of %d", index, applied)
			}
			return nil
		})
	}
	// commits counts the commits during work, and how many of them etcd's timer can account for.
	commits := func(work func()) (all, timed int64) {
		db := s.Backend().(interface{ Commits() int64 })
		began, before := time.Now(), db.Commits()
		work()
		return db.Commits() - before, 1 + int64(time.Since(began)/commitRenewalsEvery)
	}
	testwait.For(t, "the storage version", membertest.Patience, func() error {
		if v := s.StorageVersion(); v == nil || v.Minor < 7 {
			return fmt.Errorf("it is %v", v)
		}
		return nil
	})
	renew := func() {
		for _, key := range []string{nodeLease, "/registry/masterleases/10.0.0.1", "/registry/peerserverleases/a", "/hactl/singletons/scheduler/beat", "/hactl/singletons/vip/will"} {
			put(key, "x")
		}
	}
	renew()
	awaitCommit()
	all, timed := commits(func() {
		tick := time.Tick(commitEvery)
		for range 10 {
			renew()
			<-tick
		}
	})
	if all > timed+1 { // the creations may get a second one
		t.Errorf("ten rounds of renewals caused %d commits", all)
	}

	for name, change := range map[string]func(round int){
		"an object":           func(int) { put("/registry/pods/default/p", "x") },
		"a record":            func(int) { put("/hactl/v1/upgrade", "x") },
		"an operator's lease": func(int) { put("/registry/leases/shop/db", "x") },
		"a large lease":       func(int) { put(nodeLease, strings.Repeat("x", maxRenewalBytes)) },
		"a new lease":         func(i int) { put(fmt.Sprint(nodeLease, i), "x") },
		"a member's address": func(i int) {
			must.Get(client.MemberUpdate(t.Context(), uint64(s.MemberID()), []string{fmt.Sprint(m.Cfg.PeerURL, i)}))(t)
		},
	} {
		all, timed := commits(func() {
			for i := range 6 {
				change(i)
				awaitCommit()
			}
		})
		if all <= timed+1 {
			t.Errorf("%s: etcd's timer accounts for %d of %d commits", name, timed, all)
		}
	}
}

func TestCommitterSurvivesAReplacedDatabase(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	server := m.Server()
	m.WaitServing() // there are applied entries to examine
	for name, tc := range map[string]struct {
		current int // how often the closed database is still reported as the server's
		panics  bool
	}{
		"replaced before the check": {0, false},
		"replaced after the check":  {1, false},
		"closed, but not replaced":  {math.MaxInt, true},
	} {
		t.Run(name, func(t *testing.T) {
			old := backend.NewDefaultBackend(zap.NewNop(), filepath.Join(t.TempDir(), "db"))
			must.Do(t, old.Close())
			c := committer{server: server, database: func() backend.Backend {
				if tc.current == 0 {
					return server.Backend()
				}
				tc.current--
				return old
			}}
			defer func() {
				cause := recover()
				if (cause != nil) != tc.panics || c.applied != 0 {
					t.Errorf("panic: %v; %d entries count as examined", cause, c.applied)
				}
			}()
			c.commitIfDue(old)
		})
	}
}

func TestAKillLosesNoRenewal(t *testing.T) {
	t.Parallel()
	m := membertest.NewMaster(t, "m1")
	p := membertest.StartProcess(t, m, nil)
	m.WaitServing()
	client := m.Client()
	for _, value := range []string{"created", "renewed"} {
		must.Get(client.Defragment(membertest.Within(t), m.Cfg.ClientURL))(t) // commits what came before
		membertest.MustPut(t, m, nodeLease, value)
	}
	must.Do(t, p.Cmd.Process.Kill())
	<-p.Done
	check := func(after string, client *clientv3.Client) {
		got, err := client.Get(membertest.Within(t), nodeLease)
		if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "renewed" {
			t.Errorf("after %s: %v, %v", after, got, err)
		}
	}
	replay := must.Get(etcdrestore.StartReplay(t.Context(), m.Cfg, filepath.Join(t.TempDir(), "r")))(t)
	defer replay.Close()
	check("a recovery", replay.Client())
	membertest.RunProcess(t, m)
	m.WaitServing()
	check("a restart", m.Client())
}
