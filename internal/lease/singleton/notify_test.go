package singleton

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func notifier(t *testing.T) *Notifier {
	t.Helper()
	e := must.Get(lease.New(lease.Config{Lock: &leasetest.Memory{}, Holder: "m1"}))(t)
	return &Notifier{Elector: e, Watchdog: 2500 * time.Millisecond}
}

// Work that exits at every start shows in the status line for as long as that lasts.
func TestStatusLineOfFailingWork(t *testing.T) {
	n, s := notifier(t), lease.Status{Role: lease.Holding, Token: 7}
	for _, step := range []struct {
		at             time.Duration
		exits, failing bool
	}{{100, true, false}, {200, true, false}, {300, true, false}, {301, true, false}, {302, true, true}, {321, false, true}, {322, false, false}} {
		if step.exits {
			n.failed(step.at * time.Second)
		}
		if n.lines(s, step.at*time.Second); (n.status == "holding, token 7"+status.KeepsFailing) != step.failing {
			t.Errorf("after %d s: %q", step.at, n.status)
		}
	}
}

// While holding, only answered renewals ping the watchdog, each for what is left of the lease.
func TestWatchdogWhileHolding(t *testing.T) {
	n := notifier(t)
	s := lease.Status{Role: lease.Holding, Token: 7, Loops: 3, Renewed: 100 * time.Second, Until: 103 * time.Second}
	if got := n.lines(s, 100*time.Second+200*time.Millisecond); !slices.Equal(got, []string{
		"READY=1", "STATUS=holding, token 7", "WATCHDOG_USEC=2500000", "WATCHDOG=1", // 3 s − 0.3 s − 0.2 s
	}) {
		t.Errorf("first: %q", got)
	}
	if got := n.lines(s, 101*time.Second); len(got) != 0 {
		t.Errorf("without a renewal: %q", got)
	}
	s.Loops++ // the loop makes progress, but nothing was renewed
	if got := n.lines(s, 102*time.Second); len(got) != 0 {
		t.Errorf("without a renewal: %q", got)
	}
	s.Renewed, s.Until = 101*time.Second, 104*time.Second
	if got := n.lines(s, 103*time.Second); !slices.Equal(got, []string{"WATCHDOG_USEC=700000", "WATCHDOG=1"}) {
		t.Errorf("a late answer: %q", got)
	}
	s.Renewed, s.Until = 102*time.Second, 105*time.Second
	if got := n.lines(s, 106*time.Second); len(got) != 0 {
		t.Errorf("an answer that came after the term: %q", got)
	}
}

// While the work is suspended, no renewal is needed. Afterwards only renewals count again.
func TestWatchdogWhileSuspended(t *testing.T) {
	n := notifier(t)
	s := lease.Status{Role: lease.Holding, Token: 7, Loops: 3, Renewed: 100 * time.Second, Until: 103 * time.Second}
	n.lines(s, 100*time.Second)
	n.suspended = true
	for now := 103 * time.Second; now < 105*time.Second; now += time.Second {
		if got := n.lines(s, now); !slices.Equal(got, []string{"WATCHDOG_USEC=2500000", "WATCHDOG=1"}) {
			t.Errorf("at %v: %q", now, got)
		}
	}
	s.Renewed, s.Until, n.suspended = 105*time.Second, 106300*time.Millisecond, false
	if got := n.lines(s, 105*time.Second); !slices.Equal(got, []string{"WATCHDOG_USEC=1000000", "WATCHDOG=1"}) {
		t.Errorf("it continues: %q", got)
	}
}

// While waiting, the loop's progress pings the watchdog, whatever etcd answers.
func TestWatchdogWhileWaiting(t *testing.T) {
	n := notifier(t)
	s := lease.Status{Role: lease.Waiting}
	if got := n.lines(s, time.Second); !slices.Equal(got, []string{"STATUS=waiting", "WATCHDOG=1"}) {
		t.Errorf("before the first answer: %q", got)
	}
	s = lease.Status{Role: lease.Waiting, Loops: 1, LoopedAt: 2 * time.Second, Err: context.DeadlineExceeded}
	if got := n.lines(s, 3*time.Second); !slices.Equal(got, []string{"STATUS=waiting; etcd does not answer", "WATCHDOG=1"}) {
		t.Errorf("etcd is down: %q", got)
	}
	if got := n.lines(s, time.Minute); len(got) != 0 {
		t.Errorf("the loop hangs: %q", got)
	}
	s.Role, s.Err, s.Loops, s.Renewed, s.Until = lease.Holding, nil, 2, 60*time.Second, 63*time.Second
	n.lines(s, 60*time.Second)
	s.Role, s.Loops, s.LoopedAt = lease.Waiting, 3, 61*time.Second
	if got := n.lines(s, 61*time.Second); !slices.Contains(got, "WATCHDOG_USEC=2500000") {
		t.Errorf("after a term the period is the unit's again: %q", got)
	}
}

func TestStatusText(t *testing.T) {
	n := notifier(t)
	n.PID = func() int { return 42 }
	held := lease.Record{Token: 9, Claim: lease.Claim{Holder: "m2"}}
	for want, s := range map[string]lease.Status{
		"holding, token 7, pid 42":    {Role: lease.Holding, Token: 7},
		"stopping, token 7":           {Role: lease.Stopping, Token: 7},
		"waiting; m2 holds, token 9":  {Role: lease.Waiting, Record: held},
		"waiting; paused by an order": {Role: lease.Waiting, Record: lease.Record{Paused: true}},
		"idle":                        {Role: lease.Idle},
	} {
		if got := n.text(s); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestNotifierRuns(t *testing.T) {
	n := notifier(t)
	var sent testwait.Log
	n.Send = func(s string) error { _, err := fmt.Fprintln(&sent, s); return err }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	running.Go(func() { _ = n.Elector.Run(ctx, idle{}.Lead) })
	testwait.For(t, "readiness, status and a ping for a term", 20*time.Second, func() error {
		for _, want := range []string{"READY=1", "STATUS=holding", "WATCHDOG_USEC="} {
			if !strings.Contains(sent.String(), want) {
				return fmt.Errorf("no %s", want)
			}
		}
		return nil
	})
	cancel()
	running.Wait()
	if all := sent.String(); strings.Count(all, "READY=1") != 1 {
		t.Errorf("READY=1 more than once:\n%s", all)
	}
}

func TestStatusLineOnASlowMachine(t *testing.T) {
	n := notifier(t)
	n.OverloadHistory = NewOverloadHistory("", &setClock{}, func() bool { return true })
	for range overloadKills {
		n.OverloadHistory.ended(true)
	}
	if n.lines(lease.Status{Role: lease.Holding, Token: 7}, 0); n.status != "holding, token 7"+status.TooSlow {
		t.Errorf("%q", n.status)
	}
}
