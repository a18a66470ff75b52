package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// withAgents starts the hosts' agents, and returns the Config of a command on each.
func withAgents(t *testing.T, c *config.Cluster, hosts []*host) (on []Config) {
	for _, h := range hosts {
		on = append(on, Config{Cluster: c, Layout: h.l, Self: h.name, Manager: startAgent(t, c, h), Say: t.Logf})
		m, _ := c.MasterByName(h.name)
		testwait.For(t, "the agent of "+h.name, patience, func() error {
			_, err := api.DataStatusOf(t.Context(), c, h.l, m)
			return err
		})
	}
	return on
}

// localsOf lets a command read the hosts' files, so that none of them is too slow to answer.
func localsOf(hosts []*host) map[string]layout.Layout {
	all := map[string]layout.Layout{}
	for _, h := range hosts {
		all[h.name] = h.l
	}
	return all
}

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	t.Cleanup(cancel)
	return ctx
}

// put waits until the member accepts a write, and returns its revision.
func put(t *testing.T, cl *clientv3.Client, key string) (revision int64) {
	t.Helper()
	testwait.For(t, "a write", patience, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		resp, err := cl.Put(ctx, key, "v")
		if err == nil {
			revision = resp.Header.GetRevision()
		}
		return err
	})
	return revision
}

// listsAgain checks that a watcher which has seen this revision is told to list again.
func listsAgain(t *testing.T, cl *clientv3.Client, seen int64) {
	t.Helper()
	if now := put(t, cl, "later"); now <= seen {
		t.Fatalf("the revision is %d, and a watcher waits for %d", now, seen+1)
	}
	if resp := <-cl.Watch(patient(t), "later", clientv3.WithRev(seen+1)); resp.CompactRevision == 0 {
		t.Errorf("a watch continues after revision %d: %v", seen, resp.Events)
	}
}

// As after an undo, every master asks for it at the same time. Clients write meanwhile.
func TestBumpLosesNoWrite(t *testing.T) {
	hosts, c := startHosts(t, 3)
	on := withAgents(t, c, hosts)
	seen := time.Now().UnixMicro() // what a restored cluster would have served
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	all, began, acked := client(t, c, hosts...), make(chan struct{}), make(chan []string, 1)
	go func() { acked <- write(writing, all, began) }()
	<-began
	var stopped atomic.Int32
	var commands sync.WaitGroup
	for _, cfg := range on {
		once := sync.OnceFunc(func() { stopped.Add(1); stop() })
		cfg.Reached = func(step, _ string) {
			if step == stepReplay {
				once()
			}
		}
		commands.Go(func() {
			if err := Bump(patient(t), cfg); err != nil {
				t.Error(err)
			}
		})
	}
	commands.Wait()
	if n := stopped.Load(); n != 1 {
		t.Fatalf("%d masters have bumped the revision", n)
	}
	for _, h := range hosts {
		listsAgain(t, client(t, c, h), seen)
		if g := must.Get(etcddata.ReadGeneration(h.l.State()))(t); g.Number != 2 || g.Continues == "" {
			t.Errorf("%s is in %+v, want the one after the first", h.name, g)
		}
	}
	have := map[string]bool{}
	for _, kv := range must.Get(all.Get(patient(t), "written/", clientv3.WithPrefix()))(t).Kvs {
		have[string(kv.Key)] = true
	}
	for _, key := range <-acked {
		if !have[key] {
			t.Fatalf("%s was acknowledged, and is lost", key)
		}
	}
}

// m1 was recovered while the others served, so its clients have seen a far higher revision, even ahead of the clock.
func TestKeepBumpsTheRevision(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	must.Get(Run(t.Context(), Config{Cluster: c, Layout: hosts[0].l, Self: "m1", Manager: hosts[0], Say: t.Logf, chosen: true, seen: time.Now().Add(time.Hour).UnixMicro()}))(t)
	seen := put(t, client(t, c, hosts[0]), "discarded")
	put(t, client(t, c, hosts[1]), "kept")
	putPod(t, c, hosts[1])
	cfg := withAgents(t, c, hosts)[1]
	cfg.Locals = localsOf(hosts)
	o := Options{Config: cfg, DryRun: true}
	if _, err := BumpRevision(t.Context(), o); err == nil {
		t.Error("one of two clusters would be bumped")
	}
	var ms []Master
	testwait.For(t, "both clusters to answer", patience, func() (err error) {
		ms, err = Survey(t.Context(), c, cfg.Layout, cfg.Locals)
		if slices.ContainsFunc(ms, func(m Master) bool { return m.Leader == "" }) {
			return fmt.Errorf("%+v", ms)
		}
		return err
	})
	warnsOfCronJobs(t, cfg, func(o Options) error { _, err := Merge(t.Context(), o, "m2"); return err })
	must.Do(t, Keep(patient(t), cfg, ms, must.Get(Choose(ms, "m2"))(t)))
	haveKept(t, c, hosts, seen)
	wantHeld(t, client(t, c, hosts[0]), 1)
}

// m1 and m2 have gone on without m3, as after their return with older disk images, and the user prefers m3's data.
func TestKeepRecoversFromOneMaster(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	put(t, client(t, c, hosts[2]), "kept")
	hosts[2].end(syscall.SIGTERM)
	seen := put(t, client(t, c, hosts[0]), "discarded")
	cfg := withAgents(t, c, hosts)[2]
	cfg.Locals = localsOf(hosts)
	ms := must.Get(Survey(t.Context(), c, cfg.Layout, cfg.Locals))(t)
	ms[2].Diverged = "missing on m1" // etcdcluster's tests show how a member finds that out
	must.Do(t, Keep(patient(t), cfg, ms, must.Get(Choose(ms, "m3"))(t)))
	haveKept(t, c, hosts, seen)
}

// haveKept expects that all members serve the history that was kept, at a revision above seen.
func haveKept(t *testing.T, c *config.Cluster, hosts []*host, seen int64) {
	t.Helper()
	for _, h := range hosts {
		cl := client(t, c, h)
		listsAgain(t, cl, seen)
		count := func(key string) int64 { return must.Get(cl.Get(patient(t), key))(t).Count }
		if count("kept") != 1 || count("discarded") != 0 || etcddata.Rewound(h.l.State()) {
			t.Errorf("%s has the wrong data, or still asks for a bump", h.name)
		}
	}
}

func TestBumpPassesTheDataThatWasUndone(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 1)
	h := hosts[0]
	mistake := must.Get(Run(t.Context(), Config{Cluster: c, Layout: h.l, Self: h.name, Manager: h, Say: t.Logf, chosen: true, seen: time.Now().Add(time.Hour).UnixMicro()}))(t)
	h.end(syscall.SIGTERM)
	must.Get(etcdrestore.PutBack(must.Get(etcdconf.FromConfig(c, h.l, h.name))(t), mistake.Aside))(t)
	must.Do(t, Bump(patient(t), withAgents(t, c, hosts)[0]))
	listsAgain(t, client(t, c, h), mistake.Raised)
}

func TestBumpAfterFailures(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	on := withAgents(t, c, hosts)
	on[0].Locals = localsOf(hosts)
	before := must.Get(etcddata.ReadIntent(hosts[0].l.State()))(t)
	fails := func(ctx context.Context, cfg Config, when string) {
		t.Helper()
		err := Bump(ctx, cfg)
		if now := must.Get(etcddata.ReadIntent(hosts[0].l.State()))(t); err == nil || now.ClusterID != before.ClusterID {
			t.Fatalf("it went on although %s: %v", when, err)
		}
		put(t, client(t, c, hosts[0]), "the old cluster serves")
	}

	if api.ControlMember(t.Context(), c, hosts[0].l, c.Masters[1], api.Control{MemberID: before.MemberID, Action: api.StopMember}) == nil {
		t.Fatal("m2 has obeyed an order for m1")
	}

	unlock := must.Get(steps.Lock(hosts[1].l.State()))(t)
	ctx, cancel := context.WithCancel(patient(t))
	cfg := on[0]
	cfg.Say = func(format string, args ...any) {
		if said := fmt.Sprintf(format, args...); !strings.HasPrefix(said, "waiting") {
			t.Errorf("while a command runs on m2: %s", said)
		}
		cancel()
	}
	fails(ctx, cfg, "a command runs on m2")
	unlock()

	at := func(name string, do func()) Config {
		cfg := on[0]
		cfg.Reached = func(step, _ string) {
			if step == name {
				do()
			}
		}
		return cfg
	}
	ctx, interrupt := context.WithCancel(patient(t))
	fails(ctx, at(stepStop, interrupt), "it was interrupted")

	fails(patient(t), at(stepPrepare, func() {
		must.Do(t, errors.Join(on[1].Manager.Start(t.Context(), master.Etcd), on[2].Manager.Start(t.Context(), master.Etcd)))
		put(t, client(t, c, hosts[1]), "without m1")
	}), "the others have returned, and accepted a write")
}

// m3 is off, and a command that was killed has left the other members stopped.
func TestBumpWithoutAMaster(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	seen := put(t, client(t, c, hosts...), "written")
	kill(hosts)
	must.Do(t, Bump(patient(t), withAgents(t, c, hosts[:2])[0]))
	startAgent(t, c, hosts[2])
	testwait.For(t, "m3 to join", patience, func() error {
		if g, err := etcddata.ReadGeneration(hosts[2].l.State()); g.Continues == "" {
			return fmt.Errorf("%v, %w", g, err)
		}
		return nil
	})
	listsAgain(t, client(t, c, hosts[2]), seen)
}

// killBump ends a Bump at the end of a step, without its handling of errors.
func killBump(t *testing.T, cfg Config, step string) {
	t.Helper()
	err := hosttest.Interrupt(step+":"+steps.Done, func(hook func(step, state string)) error {
		cfg.Reached = hook
		return Bump(patient(t), cfg)
	})
	must.Do(t, err)
}

func TestAKilledBumpIsFinished(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 2)
	c.Etcd.Disable = []config.Addition{config.AutoRebuild} // m2 only joins if it is told to
	for _, h := range hosts {
		must.Do(t, os.WriteFile(h.l.ConfigFile(), must.Get(config.Marshal(c))(t), 0o600))
	}
	cfg := withAgents(t, c, hosts)[0]
	cfg.Locals = localsOf(hosts)
	first := cfg
	first.seen = time.Now().Add(time.Hour).UnixMicro()
	killBump(t, first, stepRecord)
	cutWhileMoving(t, hosts[0])
	killBump(t, cfg, stepMove)
	if _, err := BumpRevision(t.Context(), Options{Config: cfg, DryRun: true}); err != nil || !BumpBegun(cfg.Layout) {
		t.Fatalf("the command would not continue: %v", err)
	}
	if err := Bump(patient(t), cfg); err != nil || BumpBegun(cfg.Layout) {
		t.Fatalf("it is unfinished: %v", err)
	}
	if ms := must.Get(Survey(t.Context(), c, cfg.Layout, cfg.Locals))(t); !oneHistory(ms) {
		t.Errorf("m2 has not joined: %+v", ms)
	}
	listsAgain(t, client(t, c, hosts[1]), first.seen)
	if g := must.Get(etcddata.ReadGeneration(cfg.Layout.State()))(t); g.Number != 2 || g.Continues == "" {
		t.Errorf("m1 is in %+v, want the one after the first", g)
	}
}

// The bump of m1 has ended before the others got their orders, and they serve the old cluster again.
func TestAResumedBumpDiscardsNoWrite(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	r := must.Get(newRun(Config{Cluster: c, Layout: hosts[0].l, Self: "m1", Locals: localsOf(hosts), Manager: hosts[0], Say: t.Logf, chosen: true}))(t)
	r.continues = must.Get(etcddata.ReadGeneration(r.Layout.State()))(t).ClusterID
	must.Do(t, r.begin(t.Context()))
	put(t, client(t, c, hosts[1]), "without m1")
	if err := Bump(patient(t), r.Config); err == nil || !strings.Contains(err.Error(), "has gone on") || Begun(r.Layout) {
		t.Errorf("want a refusal that leaves the choice to --keep: %v", err)
	}
}

func TestWhoHasAllWrites(t *testing.T) {
	for name, change := range map[string]func(self, other *Master){
		"":                            func(_, _ *Master) {},
		"the other has a newer log":   func(_, m *Master) { m.Index++ },
		"the other serves":            func(_, m *Master) { m.Revision = 7 },
		"the other's agent is silent": func(_, m *Master) { m.Error = "refused" },
		"the other has no data":       func(_, m *Master) { m.State = etcddata.DataLost },
		"the other is no voter":       func(_, m *Master) { m.MemberID = "d" },
		"this one is no voter":        func(m, _ *Master) { m.MemberID = "d" },
	} {
		voter := func(id string) Master {
			return Master{Name: id, DataStatus: etcddata.DataStatus{State: etcddata.DataIntact, MemberID: id, Term: 2, Index: 9, Voters: []string{"a", "b", "c"}}}
		}
		ms := []Master{voter("a"), voter("b"), {Name: "c"}}
		change(&ms[0], &ms[1])
		if err := checkHasAllWrites(ms, "a"); (err == nil) != (name == "") {
			t.Errorf("%q: %v", name, err)
		}
	}
}
