package restart

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/watchdog"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

var hungAPIServer = watchdog.RestartRequest{Unit: "kube-apiserver", Reason: watchdog.NoAnswer}

// permitsOf returns the permits of one of the masters.
func permitsOf(client *clientv3.Client, masters, index, budget int, file string) *Permits {
	noQuorum := func(context.Context) error { return errors.New("no quorum to lose") }
	return NewPermits(PermitsConfig{
		Client: client, Self: fmt.Sprintf("m%d", index+1), Turns: watchdog.Turns{Masters: masters, Index: index},
		Probes: &Probes{Quorum: noQuorum, Lone: func() bool { return false }},
		Window: 10 * time.Minute, Budget: budget, File: file,
	})
}

// Two masters never restart an API server or a member at the same time.
func TestOnePermitInTheCluster(t *testing.T) {
	etcd := etcdtest.Shared(t)
	m1, m2 := permitsOf(etcd.Client(), 2, 0, 10, ""), permitsOf(etcd.Client(), 2, 1, 10, "")
	release := must.Get(m1.Permit(t.Context(), hungAPIServer))(t)
	if _, err := m2.Permit(t.Context(), watchdog.RestartRequest{Unit: "hactl-etcd"}); !errors.Is(err, ErrTaken) {
		t.Error("a second master was permitted, too")
	}
	if _, err := m2.Permit(t.Context(), watchdog.RestartRequest{Unit: "hactl-lb", Reason: watchdog.Leak, Gentle: true}); err == nil {
		t.Error("a restart for a leak was permitted meanwhile")
	}
	if free, err := m2.Permit(t.Context(), watchdog.RestartRequest{Unit: "hactl-lb"}); err != nil {
		t.Errorf("what is not shared needs no permit: %v", err)
	} else {
		free()
	}
	release()
	again, err := m2.Permit(t.Context(), hungAPIServer)
	if err != nil {
		t.Fatalf("after the first is done: %v", err)
	}
	again()
}

// All masters together stay within the budget, no matter which one asks, and even if an agent was
// restarted and has forgotten everything. Later the budget is available again.
func TestBudgetIsShared(t *testing.T) {
	etcd := etcdtest.Shared(t)
	client := etcd.Client()
	const budget = 3
	permitted := 0
	for i := range 8 {
		p := permitsOf(client, 3, i%3, budget, "") // a new one each time
		release, err := p.Permit(t.Context(), hungAPIServer)
		switch {
		case err == nil:
			permitted++
			release()
		case !errors.Is(err, errBudget) || !strings.Contains(err.Error(), "3 restarts by all masters within 10m"):
			t.Errorf("refused with %v", err)
		}
	}
	if permitted != budget {
		t.Errorf("%d restarts were permitted, want %d", permitted, budget)
	}
	log, err := client.Get(t.Context(), layout.KeyRestartLog, clientv3.WithPrefix())
	if err != nil || len(log.Kvs) != budget {
		t.Fatalf("%d restarts are written down, %v", len(log.Kvs), err)
	}
	for _, kv := range log.Kvs {
		ttl, err := client.TimeToLive(t.Context(), clientv3.LeaseID(kv.Lease))
		if err != nil || ttl.GrantedTTL != 600 {
			t.Errorf("%s: kept for %d s, %v; want as long as the window, 600 s", kv.Key, ttl.GrantedTTL, err)
		}
	}
	must.Get(client.Revoke(t.Context(), clientv3.LeaseID(log.Kvs[0].Lease)))(t) // it has expired
	release, err := permitsOf(client, 3, 0, budget, "").Permit(t.Context(), hungAPIServer)
	if err != nil {
		t.Fatalf("when the oldest is over: %v", err)
	}
	release()
}

// Without etcd the clock decides: at most one of two masters gets a permit, and none for restarts
// that can wait.
func TestTurnsWithoutEtcd(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	etcd.Members[0].Stop()
	permitted := 0
	for i := range 2 {
		p := permitsOf(client, 2, i, 10, "")
		p.cfg.Turns.Slot = time.Hour
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if release, err := p.Permit(ctx, hungAPIServer); err == nil {
			permitted++
			release()
		}
		if _, err := p.Permit(ctx, watchdog.RestartRequest{Unit: "hactl-lb", Reason: watchdog.Leak, Gentle: true}); err == nil {
			t.Error("a leak was permitted without etcd: it can wait")
		}
		cancel()
	}
	if permitted > 1 {
		t.Error("both masters were permitted")
	}
}

// The masters of the configuration have their turns one after the other, unless they have no members.
func TestTheOnlyVoterWaitsForNoTurn(t *testing.T) {
	for i := range 3 {
		p := permitsOf(nil, 3, i, 3, filepath.Join(t.TempDir(), "alone.json"))
		p.cfg.Probes.Lone = func() bool { return true }
		for n := range 3 { // the whole budget
			if _, err := p.withoutEtcd(t.Context(), hungAPIServer); err != nil {
				t.Errorf("restart %d of m%d: %v", n+1, i+1, err)
			}
		}
	}
}

// While etcd is unavailable, each master has its share of the budget. Restarting the agent does
// not renew it, and etcd learns of it later.
func TestBudgetWithoutEtcd(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	file := filepath.Join(t.TempDir(), "alone.json")
	etcd.Members[0].Stop()
	permitted := 0
	for range 5 {
		p := permitsOf(client, 1, 0, 2, file)
		p.cfg.Turns.Masters = 1 // it is always its turn
		release, err := p.Permit(t.Context(), hungAPIServer)
		switch {
		case err == nil:
			permitted++
			release()
		case !errors.Is(err, errBudget):
			t.Errorf("refused with %v", err)
		}
	}
	if permitted != 2 {
		t.Errorf("%d restarts, want 2", permitted)
	}
	etcd.Members[0].Restart()
	testwait.For(t, "etcd", time.Minute, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := client.Get(ctx, "x")
		return err
	})
	// Another master is refused, because the first one's restarts are recorded by then.
	if _, err := permitsOf(client, 1, 0, 2, file).Permit(t.Context(), hungAPIServer); !errors.Is(err, errBudget) {
		t.Errorf("after etcd came back: %v, want the budget spent", err)
	}
	if _, err := permitsOf(client, 1, 0, 2, "").Permit(t.Context(), hungAPIServer); !errors.Is(err, errBudget) {
		t.Errorf("another master: %v, want the budget spent", err)
	}
	log, err := client.Get(t.Context(), layout.KeyRestartLog, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || log.Count != 2 {
		t.Errorf("%d restarts are written down, %v; want each once", log.Count, err)
	}
}

// If etcd is out of space, its lock still works, but it cannot count. So each master has its
// share of the budget, and restarts that can wait do wait.
func TestPermitWithoutSpace(t *testing.T) {
	etcd := full(t)
	m1, m2 := permitsOf(etcd.Client(), 2, 0, 4, ""), permitsOf(etcd.Client(), 2, 1, 4, "")
	for _, p := range []*Permits{m1, m2} {
		p.cfg.Turns.Masters = 1 // according to the clock it would always be its turn
	}
	if _, err := m1.Permit(t.Context(), watchdog.RestartRequest{Unit: "hactl-lb", Reason: watchdog.Leak, Gentle: true}); err == nil {
		t.Error("a leak was permitted: it can wait")
	}
	for range 4 {
		release := must.Get(m1.Permit(t.Context(), hungAPIServer))(t)
		if _, err := m2.Permit(t.Context(), watchdog.RestartRequest{Unit: "hactl-etcd"}); !errors.Is(err, ErrTaken) {
			t.Errorf("a second master meanwhile: %v", err)
		}
		release()
	}
	if _, err := m1.Permit(t.Context(), hungAPIServer); !errors.Is(err, errBudget) {
		t.Errorf("after its share: %v", err)
	}
}

func TestShareWithoutEtcd(t *testing.T) {
	var b localBudget
	now := time.Unix(1_800_000_000, 0)
	for i := range 3 {
		must.Do(t, b.spend(now.Add(time.Duration(i)*time.Second), time.Minute, 3))
	}
	if err := b.spend(now.Add(59*time.Second), time.Minute, 3); !errors.Is(err, errBudget) {
		t.Errorf("the fourth: %v", err)
	}
	if err := b.spend(now.Add(60*time.Second), time.Minute, 3); err != nil {
		t.Errorf("when the first is over: %v", err)
	}
	if err := b.spend(now.Add(-time.Hour), time.Minute, 3); err != nil {
		t.Errorf("after the clock was set back: %v", err)
	}
}

// A member that the others need is not restarted while there is a quorum. If there is no quorum
// even with it, there is nothing to lose.
func TestRestartsKeepTheQuorum(t *testing.T) {
	etcd := etcdtest.Start(t, 3, etcdtest.Options{})
	own := etcd.Client(etcd.Members[0])
	p := &Probes{Endpoints: etcd.Endpoints(), Quorum: func(ctx context.Context) error {
		_, err := own.Get(ctx, layout.KeyProbe)
		return err
	}}
	testwait.For(t, "two others at work", time.Minute, func() error { return p.May(t.Context(), Etcd, Optional) })
	if err := p.May(t.Context(), Etcd, Hung); err != nil {
		t.Errorf("with two others at work: %v", err)
	}
	etcd.Members[2].Stop()
	testwait.Until(t, "a refusal while m3 is away", time.Minute, func() bool { return p.May(t.Context(), Etcd, Hung) != nil })
	etcd.Members[1].Stop()
	testwait.For(t, "nothing left to lose", time.Minute, func() error { return p.May(t.Context(), Etcd, Hung) })
	for _, urgency := range []Urgency{Optional, Planned} {
		if p.May(t.Context(), Etcd, urgency) == nil {
			t.Errorf("urgency %d is permitted without a quorum", urgency)
		}
	}
}

// A reboot needs both a quorum and a ready API server elsewhere, and holds the lock.
func TestReboot(t *testing.T) {
	etcd := etcdtest.Start(t, 3, etcdtest.Options{})
	p := permitsOf(etcd.Client(), 3, 0, 10, "")
	unready := errors.New("connection refused")
	p.cfg.Probes.Endpoints, p.cfg.Probes.OtherAPIServer = etcd.Endpoints(), func(context.Context) error { return unready }
	if _, err := p.Reboot(t.Context()); !errors.Is(err, unready) {
		t.Errorf("without another API server: %v", err)
	}
	unready = nil
	var release func()
	testwait.For(t, "a permit", time.Minute, func() (err error) {
		release, err = p.Reboot(t.Context())
		return err
	})
	if taken, err := Taken(t.Context(), etcd.Client()); !taken {
		t.Errorf("the lock is free during a reboot; %v", err)
	}
	release()
	etcd.Members[2].Stop()
	if _, err := p.Reboot(t.Context()); err == nil || !strings.Contains(err.Error(), "would lose its quorum") {
		t.Errorf("while m3 is away: %v", err)
	}
}
