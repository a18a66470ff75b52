//go:build faults || lab

package lease

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/history/terms"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// fault affects the host that has the lock.
type fault struct {
	name string
	mode string // of the work; default: plain
	hit  func(w *world, h *host)
	mend func(w *world, h *host) // repairs the fault; nil: nothing to repair
	// moves means that another host must have the lock afterwards. Otherwise the same one may keep
	// it.
	moves bool
	// renews means that another process must run afterwards, on any host.
	renews bool
}

func faults() []fault {
	restart := func(_ *world, h *host) { h.kill(); h.start(h.mode) }
	etcdBack := func(w *world, _ *host) {
		for _, m := range w.etcd.Members {
			m.Resume()
		}
	}
	return []fault{
		{name: "kill child", renews: true, hit: func(_ *world, h *host) { _ = syscall.Kill(h.workPID(), syscall.SIGKILL) }},
		{name: "kill podmaster", moves: true, hit: func(_ *world, h *host) { h.signal(syscall.SIGKILL) }, mend: restart},
		{name: "kill guard", renews: true, hit: func(_ *world, h *host) { _ = syscall.Kill(h.guardPID(), syscall.SIGKILL) }},
		{name: "freeze podmaster", moves: true,
			hit:  func(w *world, h *host) { h.signal(syscall.SIGSTOP); w.wait(ttl + time.Second) },
			mend: func(_ *world, h *host) { h.signal(syscall.SIGCONT) }},
		{name: "freeze guard", hit: func(w *world, h *host) {
			pid := h.guardPID()
			_ = syscall.Kill(pid, syscall.SIGSTOP)
			w.wait(ttl)
			_ = syscall.Kill(pid, syscall.SIGCONT)
		}},
		{name: "freeze podmaster and guard, then kill podmaster", moves: true, hit: func(w *world, h *host) {
			_ = syscall.Kill(h.guardPID(), syscall.SIGSTOP)
			h.signal(syscall.SIGSTOP)
			w.wait(time.Second)
			h.signal(syscall.SIGKILL)
		}, mend: restart},
		{name: "freeze podmaster and guard", moves: true,
			hit: func(w *world, h *host) {
				_ = syscall.Kill(h.guardPID(), syscall.SIGSTOP)
				h.signal(syscall.SIGSTOP)
				w.wait(ttl + time.Second)
			},
			mend: func(_ *world, h *host) { h.signal(syscall.SIGCONT) }},
		{name: "freeze child", hit: func(w *world, h *host) {
			pid := h.workPID()
			_ = syscall.Kill(pid, syscall.SIGSTOP)
			w.wait(time.Second)
			_ = syscall.Kill(pid, syscall.SIGCONT)
		}},
		{name: "freeze the whole host", moves: true,
			hit:  func(w *world, h *host) { h.signalAll(syscall.SIGSTOP); w.wait(ttl + 2*time.Second) },
			mend: func(_ *world, h *host) { h.signalAll(syscall.SIGCONT) }},
		{name: "cut podmaster from etcd", moves: true,
			hit:  func(w *world, h *host) { h.link(hole); w.wait(ttl + time.Second) },
			mend: func(_ *world, h *host) { h.link(open) }},
		{name: "cut podmaster from its first etcd member", hit: func(w *world, h *host) {
			h.proxies[0].set(hole)
			w.wait(2 * ttl)
		}, mend: func(_ *world, h *host) { h.proxies[0].set(open) }},
		{name: "answers come late", hit: func(w *world, h *host) { h.link(slow); w.wait(2 * ttl) },
			mend: func(_ *world, h *host) { h.link(open) }},
		{name: "kill the etcd leader", hit: func(w *world, _ *host) { m := w.etcd.Leader(); m.Kill(); w.wait(ttl); m.Restart() }},
		{name: "freeze the etcd leader", hit: func(w *world, _ *host) { w.etcd.Leader().Pause(); w.wait(2 * ttl) }, mend: etcdBack},
		{name: "freeze all of etcd for a moment", hit: func(w *world, h *host) {
			for _, m := range w.etcd.Members {
				m.Pause()
			}
			w.wait(ttl / 2)
			etcdBack(w, h)
		}},
		{name: "kill the etcd leader and podmaster", moves: true, hit: func(w *world, h *host) {
			m := w.etcd.Leader()
			m.Kill()
			h.signalAll(syscall.SIGKILL)
			w.wait(ttl)
			m.Restart()
		}, mend: restart},
		{name: "delete the lock's keys", hit: func(w *world, _ *host) {
			w.lock.deleted(func() {
				must.Get(w.etcd.Client().Delete(w.t.Context(), etcdlock.Root+key+"/", clientv3.WithPrefix()))(w.t)
			})
		}},
		{name: "revoke every etcd lease", hit: func(w *world, _ *host) {
			cl := w.etcd.Client()
			all := must.Get(cl.Leases(w.t.Context()))(w.t)
			for _, l := range all.Leases {
				_, _ = cl.Revoke(w.t.Context(), l.ID)
			}
		}},
		{name: "child ignores SIGTERM, podmaster cut off", mode: stubborn, moves: true,
			hit:  func(w *world, h *host) { h.link(hole); w.wait(ttl + time.Second) },
			mend: func(_ *world, h *host) { h.link(open) }},
		{name: "child ignores SIGTERM, podmaster stopped", mode: stubborn, moves: true,
			hit: func(_ *world, h *host) { h.signal(syscall.SIGTERM); h.proc.Wait() }, mend: restart},
		{name: "child daemonized, podmaster killed", mode: daemonize, moves: true,
			hit: func(_ *world, h *host) { h.signal(syscall.SIGKILL) }, mend: restart},
		{name: "child daemonized, podmaster frozen", mode: daemonize, moves: true,
			hit:  func(w *world, h *host) { h.signal(syscall.SIGSTOP); w.wait(ttl + time.Second) },
			mend: func(_ *world, h *host) { h.signal(syscall.SIGCONT) }},
		{name: "clean stop", moves: true, hit: func(_ *world, h *host) { h.signal(syscall.SIGTERM); h.proc.Wait() }, mend: restart},
	}
}

// named returns the faults with these names.
func named(t *testing.T, names []string) []fault {
	t.Helper()
	some := slices.DeleteFunc(faults(), func(f fault) bool { return !slices.Contains(names, f.name) })
	if len(some) != len(names) {
		t.Fatalf("%d of %d faults", len(some), len(names))
	}
	return some
}

// repeat is a subtest that causes a fault as often as requested, and prints its row.
func (w *world) repeat(name string, r *row, once func(*row)) {
	w.root.Run(name, func(t *testing.T) {
		w.t = t
		defer func() { w.t = w.root; r.done(t) }()
		for range repeats(t) {
			once(r)
		}
	})
}

// suffer restores the normal state, causes the fault, and checks the result.
func (w *world) suffer(f fault, row *row) {
	mode := cmp.Or(f.mode, plain)
	// After a lost quick term, a podmaster begins no other for a day.
	if quick() || slices.ContainsFunc(w.hosts, func(h *host) bool { return h.mode != mode }) {
		w.restart(mode)
	}
	if quick() {
		w.awaitQuickTerm()
	}
	w.happen(f, row)
}

// restart replaces all podmasters, and returns when one of the new ones works. Until then the lock
// may still name one that is dead, whose work has written a moment ago.
func (w *world) restart(mode string) {
	for _, h := range w.hosts {
		h.kill()
	}
	dead := lease.Boottime{}.Now()
	for _, h := range w.hosts {
		h.start(mode)
	}
	w.awaitWorkAfter(dead)
}

// awaitWorkAfter returns when the holder's work has written since that moment.
func (w *world) awaitWorkAfter(dead time.Duration) {
	testwait.For(w.t, "a new holder", 60*time.Second, func() error {
		h := w.holder()
		if recs := terms.Read(h.log); recs[len(recs)-1].At < dead {
			return fmt.Errorf("the lock still names the old podmaster of %s", h.name)
		}
		return nil
	})
}

// happen lets the fault happen to the holder, and judges.
func (w *world) happen(f fault, row *row) {
	h := w.holder()
	before := w.terms()
	pid := h.workPID()
	w.phase()
	start := lease.Boottime{}.Now()
	f.hit(w, h)
	if f.moves {
		testwait.For(w.t, "another holder", 60*time.Second, func() error {
			if now := w.holder(); now == h {
				return fmt.Errorf("%s still holds", h.name)
			}
			return nil
		})
	}
	if f.renews {
		testwait.For(w.t, "another process to work", 60*time.Second, func() error {
			if w.holder().workPID() == pid {
				return fmt.Errorf("only pid %d", pid)
			}
			return nil
		})
	}
	if f.mend != nil {
		f.mend(w, h)
	}
	w.holder()
	w.allThere()
	after := w.terms()
	w.t.Logf("%s: %d new terms", f.name, len(after)-len(before))
	row.add(w.gap(start), len(after)-len(before), w.judge())
	w.forget()
}

// takesPart returns an error unless the named candidate has the lock or waits for it. A dead process
// stays listed for a while, so commandLine is asked, which is empty for such a one.
func takesPart(info etcdlock.Info, name string, commandLine func(pid int) string) error {
	waits := func(c etcdlock.Candidate) bool {
		return c.Name == name && strings.Contains(commandLine(c.PID), "podmaster")
	}
	if info.Holder != name && !slices.ContainsFunc(info.Waiting, waits) {
		return fmt.Errorf("%s neither holds nor waits", name)
	}
	return nil
}

// allThere waits until one candidate has the lock and the other two wait, so that none is stuck.
func (w *world) allThere() {
	w.t.Helper()
	testwait.For(w.t, "all candidates to be there", 60*time.Second, func() error {
		info, err := w.info()
		if err != nil {
			return err
		}
		for _, h := range w.hosts {
			err = errors.Join(err, takesPart(info, h.name, func(pid int) string {
				text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
				return string(text)
			}))
		}
		return err
	})
}
