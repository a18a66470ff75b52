package singleton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

// standsBy writes its PID when it starts, and again when its lease begins.
const standsBy = `echo $$ >>$OUT; read x <&3 && echo $$ >>$OUT; exec sleep 1000`

func TestAStandbyServesOneLease(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	var log testwait.Log
	s := newChildTest(t, standsBy, func(c *ChildConfig) { c.CrashBudget, c.Logger = 1, slog.New(slog.NewTextHandler(&log, nil)) })
	w := NewWarm(s.child)
	w.rest = 0
	s.e = must.Get(lease.New(lease.Config{Lock: &s.mem, Holder: "m1", TTL: shortTTL, RenewEvery: time.Second, YieldFor: time.Hour}))(t)
	s.mem.Pause()
	w.StandBy()
	ctx, cancel := context.WithCancel(t.Context())
	thirdMayBegin, ended, leases := make(chan struct{}), make(chan error, 1), 0
	go func() {
		ended <- s.e.Run(ctx, func(ctx context.Context, term *lease.Term) error {
			if leases++; leases == 3 {
				select {
				case <-thirdMayBegin:
				case <-ctx.Done():
				}
			}
			return w.Lead(ctx, term)
		})
	}()
	defer func() { cancel(); <-ended; w.StopStandby() }()
	line := func(n int) int { return atoi(t, s.lines(n)[n-1]) }
	kill := func(pid int) {
		must.Do(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	// The command may write its line before its start has returned, and a lease that begins then starts another.
	standby := func(n int) int {
		pid := line(n)
		testwait.For(t, "the standby's start", time.Minute, func() error {
			if text := log.String(); !strings.Contains(text, fmt.Sprintf("stands by\" pid=%d\n", pid)) {
				return errors.New(text)
			}
			return nil
		})
		return pid
	}

	kill(line(1))
	first := standby(2)
	restore := s.mem.Backup()
	s.mem.Unpause()
	if got := line(3); got != first {
		t.Fatalf("pid %d works, not the standby %d", got, first)
	}

	restore(1000, false) // the store forgets the lease, and is paused again
	awaitDeath(t, first)
	second := standby(4)
	s.mem.Unpause()
	if got := line(5); got != second {
		t.Fatalf("pid %d works, not the standby %d", got, second)
	}

	// A crash ends the lease, and this candidate competes for the next one, until its budget is used up.
	before, _ := s.e.Status()
	kill(second)
	standby(6)
	close(thirdMayBegin)
	third := line(7)
	if now, _ := s.e.Status(); now.Token <= before.Token {
		t.Errorf("token %d after a crash, %d before", now.Token, before.Token)
	}
	kill(third)
	last := line(8)
	testwait.For(t, "the hand-over", 20*time.Second, func() error {
		if rec, err := s.mem.Read(ctx); err != nil || !rec.Ended || !strings.HasPrefix(rec.Reason, "crashed") {
			return errors.Join(err, fmt.Errorf("%+v", rec))
		}
		return nil
	})
	if got := s.lines(8); len(got) > 8 {
		t.Errorf("pid %d works without a lease: %q", last, got)
	}
}

// startStandby starts standsBy under a supervisor, as podmaster does.
func startStandby(t *testing.T, slack time.Duration) (*childTest, *supervised) {
	s := &childTest{candidacy: candidacy{t: t}, out: filepath.Join(t.TempDir(), "out")}
	g, err := supervise(t, supervisorJob{Command: &supervisedCommand{
		Path: "sh", Args: []string{"-c", standsBy}, Env: append(os.Environ(), "OUT="+s.out), Slack: slack, Standby: true,
	}})
	must.Do(t, err)
	t.Cleanup(func() { _ = g.kill() })
	s.lines(1)
	return s, g
}

func TestAStandbyOfAKilledPodmaster(t *testing.T) {
	for _, holds := range []bool{false, true} {
		s, g := startStandby(t, time.Minute)
		released, want := filepath.Join(t.TempDir(), "released"), 1
		if holds {
			orphan, _ := json.Marshal(released)
			must.Do(t, g.send(supervisorOrder{Begin: true, Deadline: lease.Boottime{}.Now() + time.Hour, Orphan: orphan}))
			want = len(s.lines(2))
		}
		g.close()
		<-g.gone
		awaitDeath(t, g.pid)
		if _, err := os.Stat(released); (err == nil) != holds || len(s.lines(1)) != want {
			t.Errorf("holds %v: the release: %v; the command wrote %q", holds, err, s.lines(1))
		}
	}
}

// podmaster sends nothing after the beginning of the lease.
func TestAStandbyOfAFrozenPodmasterEndsAtTheDeadline(t *testing.T) {
	_, g := startStandby(t, time.Minute)
	must.Do(t, g.send(supervisorOrder{Begin: true, Deadline: lease.Boottime{}.Now() + 100*time.Millisecond}))
	if r := <-g.ended; !r.Expired || r.Signal != syscall.SIGKILL {
		t.Errorf("ended: %+v", r)
	}
}

// lateClock is behind by an hour.
type lateClock struct{ lease.Boottime }

func (c lateClock) Now() time.Duration { return c.Boottime.Now() - time.Hour }

// The supervisor was frozen, and reads the order after the lease has ended.
func TestALateBeginningIsNone(t *testing.T) {
	told := func(clock lease.Clock, deadline time.Duration) bool {
		r, w, err := os.Pipe()
		must.Do(t, err)
		defer r.Close()
		(&runningCommand{beginW: w}).begin(clock, deadline)
		_ = w.Close()
		n, _ := r.Read(make([]byte, 1))
		return n > 0
	}
	deadline := lease.Boottime{}.Now()
	if told(lease.Boottime{}, deadline) {
		t.Error("the standby may work after the deadline")
	}
	if !told(lateClock{}, deadline) || !told(lease.Boottime{}, deadline+time.Hour) {
		t.Error("a mutant is not caught: the clock is read too early, or the deadline counts from the order")
	}
}
