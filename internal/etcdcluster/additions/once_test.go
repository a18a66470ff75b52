package additions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/additions/election"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/history/once"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// etcdList is a once.List in one key.
type etcdList struct {
	cl  *clientv3.Client
	key string
}

func (l etcdList) get(ctx context.Context) (value string, modified, revision int64, err error) {
	r, err := l.cl.Get(ctx, l.key)
	if err != nil {
		return "", 0, 0, err
	}
	if len(r.Kvs) == 0 {
		return "", 0, r.Header.Revision, nil
	}
	return string(r.Kvs[0].Value), r.Kvs[0].ModRevision, r.Header.Revision, nil
}

// Append is kube-apiserver's GuaranteedUpdate: after a refusal it changes what is there then.
func (l etcdList) Append(ctx context.Context, item string) error {
	value, modified, _, err := l.get(ctx)
	for err == nil {
		var r *clientv3.TxnResponse
		r, err = l.cl.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(l.key), "=", modified)).
			Then(clientv3.OpPut(l.key, value+" "+item)).Else(clientv3.OpGet(l.key)).Commit()
		if err != nil || r.Succeeded {
			break
		}
		now := r.Responses[0].GetResponseRange().Kvs[0]
		value, modified = string(now.Value), now.ModRevision
	}
	return err
}

func (l etcdList) Read(ctx context.Context) ([]string, error) {
	value, _, _, err := l.get(ctx)
	return strings.Fields(value), err
}

// Watch does not return before ctx ends, so the judge notices a watch that etcd's client gave up.
func (l etcdList) Watch(ctx context.Context, listed, changed func([]string)) {
	value, _, revision, err := l.get(ctx)
	if err != nil {
		return
	}
	listed(strings.Fields(value))
	for r := range l.cl.Watch(ctx, l.key, clientv3.WithRev(revision+1)) {
		for _, e := range r.Events {
			changed(strings.Fields(string(e.Kv.Value)))
		}
	}
	<-ctx.Done()
}

// five is a cluster of five members, and a client like the API server of the first. The others are processes.
type five struct {
	own    *membertest.Master
	all    []*membertest.Master
	others map[*membertest.Master]*membertest.Process
	api    *clientv3.Client
}

func newFive(t *testing.T) *five {
	t.Helper()
	ms := membertest.NewMasters(t, 5)
	f := &five{own: ms[0], all: ms, others: map[*membertest.Master]*membertest.Process{}}
	f.own.Cfg.LocalAddress = membertest.LocalAddress(f.own)
	f.own.Cfg.Disabled = []config.Addition{config.EarlyElection} // so that the next leader is another member, too
	f.own.WriteIntent(ms)
	f.own.Start()
	for _, m := range ms[1:] {
		f.others[m] = membertest.StartProcess(t, m, ms)
	}
	membertest.StandIn(t, f.own, layout.Layout{}, ms)
	f.own.WaitServes()
	for m := range f.others {
		m.WaitServing()
	}
	f.api = must.Get(clientv3.New(clientv3.Config{Endpoints: []string{"http://" + f.own.Cfg.LocalAddress}, Logger: zap.NewNop()}))(t)
	t.Cleanup(func() { _ = f.api.Close() })
	return f
}

// other returns the member with this ID, or nil if it is the own one.
func (f *five) other(t *testing.T, id uint64) *membertest.Master {
	t.Helper()
	if i := slices.IndexFunc(f.all, func(m *membertest.Master) bool { return membertest.MemberID(t, m) == wire.ID(id) }); i > 0 {
		return f.all[i]
	}
	return nil
}

// helper returns the member that answers in the own one's place.
func (f *five) helper(t *testing.T) (m *membertest.Master) {
	t.Helper()
	testwait.For(t, "another member to answer", membertest.Patience, func() error {
		r, err := f.api.Get(membertest.Within(t), "k")
		if err != nil {
			return err
		}
		if m = f.other(t, r.Header.MemberId); m == nil {
			return errors.New("the own member answers")
		}
		return nil
	})
	return m
}

// leader returns the leader as soon as it is neither the own member nor old.
func (f *five) leader(t *testing.T, old *membertest.Master) *membertest.Master {
	t.Helper()
	ctx, s := membertest.Within(t), f.own.Server()
	for {
		changed := s.LeaderChangedNotify()
		if m := f.other(t, s.Lead()); m != nil && m != old {
			return m
		}
		if s.Leader() == s.MemberID() {
			_, _ = election.HandOver(ctx, f.own.Cfg.WithDefaults(), s) // the next round sees if it has worked
			changed = nil
		}
		select {
		case <-changed:
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal("no other member leads")
		}
	}
}

func (f *five) signal(t *testing.T, m *membertest.Master, sig syscall.Signal) {
	t.Helper()
	must.Do(t, f.others[m].Cmd.Process.Signal(sig))
}

// restart starts a member again that a signal has ended.
func (f *five) restart(m *membertest.Master) {
	f.others[m].Wait()
	f.others[m] = membertest.RunProcess(m.TB, m)
	m.WaitServing()
}

// A second member is lost in the middle of each addition that passes writes on or proposes them again.
// No update is applied twice or lost, and a watch reports each once.
func TestUpdatesAreAppliedOnce(t *testing.T) {
	t.Parallel()
	f := newFive(t)
	under := func(name string, faults func(t *testing.T, work func())) {
		t.Run(name, func(t *testing.T) {
			var lists []once.List
			for i := range 8 {
				lists = append(lists, etcdList{f.api, fmt.Sprint(name, i)})
			}
			clients := once.Begin(t.Context(), 0, lists...)
			defer clients.End()
			work := func() {
				t.Helper()
				must.Do(t, clients.Progress(membertest.Within(t), 10))
			}
			work()
			faults(t, work)
			work()
			if _, err := clients.Judge(membertest.Within(t)); err != nil {
				t.Error(err)
			}
		})
	}
	loseHelpers := func(t *testing.T, work func()) {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			helper := f.helper(t)
			work()
			f.signal(t, helper, sig)
			f.others[helper].Wait()
			work()
			f.restart(helper)
		}
	}

	under("the next leader is lost during a repeat", func(t *testing.T, work func()) {
		first := f.leader(t, nil)
		work()
		f.signal(t, first, syscall.SIGSTOP)
		second := f.leader(t, first)
		f.signal(t, second, syscall.SIGKILL)
		work()
		f.signal(t, first, syscall.SIGCONT) // it forwards the proposals that it had received
		f.restart(second)
	})
	under("the helper is lost during a detour", func(t *testing.T, work func()) {
		release := f.own.Hold()
		ended := f.own.Defragment(f.own.Client())
		func() {
			defer release()
			loseHelpers(t, work)
		}()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	under("the member that stands in is lost", func(t *testing.T, work func()) {
		must.Do(t, f.own.Stop())
		loseHelpers(t, work)
		f.own.Start()
		f.own.WaitServes()
	})
}
