package etcdadmin

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// onMessage is a slog.Handler that calls f when something is logged.
type onMessage struct {
	slog.Handler
	f func(message string)
}

func (onMessage) Enabled(context.Context, slog.Level) bool { return true }

func (h onMessage) Handle(_ context.Context, r slog.Record) error { h.f(r.Message); return nil }

// The leader dies or hangs while a member is added. The change is made once or not at all, and the same
// command completes it when the leader is back. Without a quorum, nothing changes.
func TestMembersChangeWhileTheLeaderIsLost(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 4)
	three, add := ms[:3], Step{Kind: AddLearner, Peer: ms[3].Cfg.Peer()}
	procs := map[*membertest.Master]*membertest.Process{}
	for _, m := range three {
		procs[m] = membertest.StartProcess(t, m, three)
	}
	for _, m := range three {
		m.WaitServing()
	}
	signal := func(m *membertest.Master, s syscall.Signal) {
		t.Helper()
		if err := procs[m].Cmd.Process.Signal(s); err != nil {
			t.Error(err)
		}
	}
	back := func(m *membertest.Master, lost syscall.Signal) {
		t.Helper()
		if lost == syscall.SIGSTOP {
			signal(m, syscall.SIGCONT)
		} else {
			<-procs[m].Done
			procs[m] = membertest.RunProcess(t, m)
		}
		m.WaitServing()
	}
	learners := func() (n int) {
		t.Helper()
		all := must.Get(adminOf(three).Members(membertest.Within(t)))(t)
		for _, m := range all {
			if m.IDText != "" && m.Role == Learner {
				n++
			}
		}
		return n
	}

	for i, fault := range []syscall.Signal{syscall.SIGKILL, syscall.SIGKILL, syscall.SIGSTOP} {
		lead, admin := membertest.LeaderOfProcesses(t, three), adminOf(three)
		strike := sync.OnceFunc(func() { signal(lead, fault) })
		timer := time.AfterFunc(membertest.Patience, strike)
		admin.cfg.Logger = slog.New(onMessage{slog.DiscardHandler, func(message string) {
			if strings.HasSuffix(message, "waits") { // etcd has refused: its members are connected too recently
				timer.Stop()
				return
			}
			timer.Reset(time.Duration(5+5*i) * time.Millisecond) // a change takes some 20 ms
		}})
		_, err := admin.Do(membertest.Within(t), add)
		unanswered := fault == syscall.SIGSTOP && errors.Is(err, context.DeadlineExceeded)
		if err != nil && !errors.Is(err, ErrRefused) && !unanswered {
			t.Errorf("%v: %v", fault, err)
		}
		strike()
		back(lead, fault)
		n := learners()
		t.Logf("%v: %d learners, %v", fault, n, err)
		if n > 1 || n == 0 && err == nil {
			t.Errorf("%v: %d learners after %v", fault, n, err)
		}
		if _, err := adminOf(three).Do(membertest.Within(t), add); err != nil {
			t.Fatalf("%v, once more: %v", fault, err)
		}
		if n := learners(); n != 1 {
			t.Fatalf("%v, once more: %d learners, want 1", fault, n)
		}
		must.Get(adminOf(three).Do(membertest.Within(t), Step{Kind: Remove, Peer: add.Peer}))(t)
	}

	for _, m := range three[1:] {
		signal(m, syscall.SIGSTOP)
	}
	if _, err := adminOf(three).Do(membertest.Within(t), add); !errors.Is(err, ErrRefused) {
		t.Errorf("without a quorum: %v, want a refusal", err)
	}
	for _, m := range three[1:] {
		back(m, syscall.SIGSTOP)
	}
	if n := learners(); n != 0 {
		t.Errorf("%d learners after a refused change", n)
	}
	membertest.MustPut(t, three[0], "k", "v")
}
