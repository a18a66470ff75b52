package etcdconn

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// store is a fake member for its reader.
type store struct {
	clientv3.KV
	answer func(context.Context) error
	asked  atomic.Int32
}

func (s *store) Get(ctx context.Context, _ string, _ ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	s.asked.Add(1)
	return &clientv3.GetResponse{}, s.answer(ctx)
}

func TestQuorumIsAskedOfTheOwnMemberFirst(t *testing.T) {
	works := func(context.Context) error { return nil }
	refuses := func(context.Context) error { return errors.New("no leader") }
	hangs := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, c := range map[string]struct {
		members [3]func(context.Context) error // the second one is this master's own
		quorum  bool
		others  int32
		took    time.Duration
	}{
		"our own works":        {[3]func(context.Context) error{works, works, works}, true, 0, 0},
		"our own refuses":      {[3]func(context.Context) error{hangs, refuses, works}, true, 2, 0},
		"our own hangs":        {[3]func(context.Context) error{refuses, hangs, works}, true, 2, ownFirst},
		"none works":           {[3]func(context.Context) error{refuses, refuses, refuses}, false, 2, 0},
		"none answers in time": {[3]func(context.Context) error{hangs, hangs, hangs}, false, 2, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := &Conn{own: 1}
				var stores []*store
				for _, answer := range c.members {
					s := &store{answer: answer}
					client := clientv3.NewCtxClient(t.Context())
					client.KV = s
					stores, a.members = append(stores, s), append(a.members, client)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				began := time.Now()
				if err := a.Quorum(ctx); (err == nil) != c.quorum {
					t.Errorf("quorum: %v", err)
				}
				if took := time.Since(began); took != c.took {
					t.Errorf("it took %v, want %v", took, c.took)
				}
				synctest.Wait()
				if n := stores[0].asked.Load() + stores[2].asked.Load(); n != c.others {
					t.Errorf("%d of the others were asked, want %d", n, c.others)
				}
			})
		})
	}
}

// What is done through cluster must not depend on our own member.
func TestElsewhere(t *testing.T) {
	for own, want := range []string{"b c", "a c", "a b"} {
		if got := strings.Join(elsewhere([]string{"a", "b", "c"}, own), " "); got != want {
			t.Errorf("%d: %s, want %s", own, got, want)
		}
	}
	if got := elsewhere([]string{"a"}, 0); len(got) != 1 {
		t.Errorf("a single master: %v", got)
	}
}

func TestOthersOf(t *testing.T) {
	var voters []*etcdserverpb.Member // our own has the ID 1
	for i, want := range []string{"c", "b", "a b"} {
		voters = append(voters, &etcdserverpb.Member{ID: uint64(i + 1), ClientURLs: []string{"cba"[i : i+1]}})
		if got := strings.Join(othersOf(voters, 1), " "); got != want {
			t.Errorf("of %d voters: %s, want %s", len(voters), got, want)
		}
	}
}

// The configuration has three masters, but the others have not joined yet, or are lost. The agent
// needs etcd all the same: to give them the keys, and for backups.
func TestTheOnlyVoterIsAskedItself(t *testing.T) {
	etcd, absent := etcdtest.Start(t, 1, etcdtest.Options{}), etcdtest.Start(t, 1, etcdtest.Options{})
	a := &Conn{members: []*clientv3.Client{etcd.Client()}, Cluster: absent.Client()}
	a.masters = []config.Master{{Name: "m1"}, {Name: "m2"}, {Name: "m3"}}
	a.Cluster.ActiveConnection().Connect()
	absent.Members[0].Stop()
	must.Get(etcd.Client().MemberAddAsLearner(t.Context(), []string{absent.Members[0].PeerURL()}))(t)
	if n := a.Present(3); n != 3 {
		t.Errorf("%d of 3 masters are present while nothing is known", n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { _ = a.FollowVoters(ctx) })
	must.Get(a.Cluster.Get(ctx, layout.KeyProbe))(t)
	if n := a.Present(3); n != 1 || !a.HasOneVoter() || len(a.Voters()) != 1 {
		t.Errorf("%d of 3 masters are present, want 1; the voters are %v", n, a.Voters())
	}
	if known, leads := a.HasLearner(), a.IsLeader(t.Context()); !known || !leads {
		t.Errorf("nobody would promote the learner: it is known: %v, our member leads: %v", known, leads)
	}
	etcd.Members[0].Stop()
	testwait.For(t, "the learner to count, of which nothing is known any more", time.Minute, func() error {
		if n := a.Present(3); n != 2 {
			return fmt.Errorf("%d masters are present", n)
		}
		return nil
	})
}
