package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/etcdcluster/etcdtest"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// machine is a machine in a folder. Its supervisor runs a real etcd member, and only pretends to
// run the other units.
type machine struct {
	units.Host // the methods that no step uses

	t       *testing.T
	name    string
	cluster *config.Cluster
	layout  layout.Layout
	all     []*machine

	mu      sync.Mutex
	files   map[string][]byte
	running map[string]context.CancelFunc
	ended   chan error // of the member

	agent  func(context.Context) error // what its agent does; can be nil
	agents sync.WaitGroup
}

func newMachines(t *testing.T, n int) []*machine {
	t.Helper()
	c := config.Default()
	c.Name, c.Masters, c.Kubernetes.BinDir = "prod", nil, t.TempDir()
	for _, name := range []string{"hactl", "podmaster", "kube-apiserver", "kube-scheduler", "kube-controller-manager"} {
		if err := os.WriteFile(filepath.Join(c.Kubernetes.BinDir, name), []byte("#!/bin/sh\necho Kubernetes v1.36.3\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var all []*machine
	for i := range n {
		c.Masters = append(c.Masters, config.Master{Name: fmt.Sprintf("m%d", i+1), Address: etcdtest.Address(t)})
		all = append(all, &machine{t: t, name: c.Masters[i].Name, cluster: c, layout: layout.Layout{Root: t.TempDir()}, files: map[string][]byte{}, running: map[string]context.CancelFunc{}})
	}
	text, err := config.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		m.all = all
		if err := errors.Join(m.layout.MkdirAll(), os.WriteFile(m.layout.ConfigFile(), text, 0o644)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			for _, unit := range []string{master.Agent, master.Etcd} {
				_ = m.Stop(context.Background(), systemd.FileName(unit))
			}
		})
	}
	return all
}

func (m *machine) Start(ctx context.Context, unit string) error {
	m.mu.Lock()
	if m.running[unit] != nil {
		m.mu.Unlock()
		return nil
	}
	life, stop := context.WithCancel(context.Background())
	m.running[unit] = stop
	m.mu.Unlock()
	if unit == systemd.FileName(master.Agent) && m.agent != nil {
		m.agents.Go(func() {
			if err := m.agent(life); err != nil {
				m.t.Errorf("the agent of %s: %v", m.name, err)
			}
		})
	}
	if unit != systemd.FileName(master.Etcd) {
		return nil
	}
	cfg, err := etcdconf.FromConfig(m.cluster, m.layout, m.name)
	if err != nil {
		return err
	}
	ready := make(chan struct{})
	once := sync.OnceFunc(func() { close(ready) })
	cfg.NoFsync, cfg.Generations = true, m.told
	cfg.Notify = func(s string) {
		if s == "READY=1" {
			once()
		}
	}
	member, err := etcdcluster.New(cfg)
	if err != nil {
		return err
	}
	m.ended = make(chan error, 1)
	go func() { m.ended <- member.Run(life) }()
	select {
	case <-ready:
		return nil
	case err := <-m.ended:
		m.ended <- err
		return fmt.Errorf("%s ended: %w", unit, err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Stop waits without the lock: members that end may be asking others about this machine.
func (m *machine) Stop(_ context.Context, unit string) error {
	m.mu.Lock()
	stop := m.running[unit]
	m.mu.Unlock()
	if stop != nil {
		stop()
		switch unit {
		case systemd.FileName(master.Etcd):
			m.ended <- <-m.ended // for whoever else waits
		case systemd.FileName(master.Agent):
			m.agents.Wait()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.running, unit)
	return nil
}

func (m *machine) Restart(ctx context.Context, unit string, _ bool) error {
	return errors.Join(m.Stop(ctx, unit), m.Start(ctx, unit))
}
func (m *machine) Signal(context.Context, string, syscall.Signal) error { return nil }
func (m *machine) Reload(context.Context, string) error                 { return nil }

func (m *machine) State(_ context.Context, unit string) (units.State, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running[unit] == nil {
		return units.State{Name: unit, Active: units.Inactive}, nil
	}
	return units.State{Name: unit, Active: units.Active}, nil
}

func (m *machine) Outdated(want map[string][]byte) (names []string, err error) {
	for name, text := range want {
		if !bytes.Equal(m.files[name], text) {
			names = append(names, name)
		}
	}
	return names, nil
}
func (m *machine) Installed(name string) ([]byte, error) { return m.files[name], nil }
func (m *machine) Rendered() ([]string, error)           { return slices.Sorted(maps.Keys(m.files)), nil }
func (m *machine) Install(_ context.Context, want map[string][]byte) error {
	maps.Copy(m.files, want)
	return nil
}
func (m *machine) Enable(context.Context, ...string) error  { return nil }
func (m *machine) Disable(context.Context, ...string) error { return nil }
func (m *machine) Remove(context.Context, ...string) error  { return nil }
func (m *machine) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	return systemd.RenderPlan(p, systemd.Options{Version: 257})
}
func (m *machine) report(context.Context, *config.Cluster) (*status.Report, error) {
	return nil, errCut
}

// others returns what the agents of the other machines would answer, if they run.
func (m *machine) others(context.Context) (all []etcddata.Generation) {
	for _, o := range m.all {
		o.mu.Lock()
		runs := o.running[systemd.FileName(master.Agent)] != nil
		o.mu.Unlock()
		if g, err := etcddata.ReadGeneration(o.layout.State()); o != m && runs && err == nil {
			all = append(all, g)
		}
	}
	return all
}

func (m *machine) told(ctx context.Context) (all []etcddata.ReportedGeneration) {
	for _, g := range m.others(ctx) {
		all = append(all, etcddata.ReportedGeneration{Generation: g})
	}
	return all
}

// errCut interrupts a command.
var errCut = errors.New("cut")

// restore runs the command until it writes this journal entry.
func (m *machine) restore(ctx context.Context, database []byte, secrets rendezvous.Secrets, until string) (done *Restore, err error) {
	done = &Restore{
		Backup: "prod-1", Secrets: secrets, Generations: m.others,
		Prepare: func(_ context.Context, cfg etcdconf.Config) (*etcdrestore.Prepared, error) {
			cfg.NoFsync = true
			return etcdrestore.Prepare(cfg, etcdrestore.Source{Database: bytes.NewReader(database), Cause: etcddata.Restoring, From: "prod-1"})
		},
		Install: func() error { return master.WriteSecrets(m.layout, m.cluster, secrets) },
	}
	_, err = m.run(ctx, Config{Restore: done}, until)
	return done, err
}

// run runs a command until it writes this journal entry; empty: to the end.
func (m *machine) run(ctx context.Context, cfg Config, until string) (result *Result, err error) {
	defer func() {
		if r := recover(); r == errCut { //nolint:errorlint // the same one
			err = nil
		} else if r != nil {
			panic(r)
		}
	}()
	bin := m.cluster.Kubernetes.BinDir
	cfg.Layout, cfg.Name, cfg.Hactl, cfg.Podmaster = m.layout, m.name, filepath.Join(bin, "hactl"), filepath.Join(bin, "podmaster")
	cfg.Systemd, cfg.Report, cfg.Progress = m, m.report, m.t.Output()
	cfg.Journaled = func(step, state string) {
		if step+":"+state == until {
			panic(errCut)
		}
	}
	result, err = Run(ctx, cfg)
	if err == nil && until != "" {
		err = fmt.Errorf("it was never at %s", until)
	}
	return result, err
}

// cutWhileMoving leaves the data like a restore that was killed after it wrote the intent, and
// before the new data are in their place.
func (m *machine) cutWhileMoving(database []byte) {
	m.t.Helper()
	cfg, err := etcdconf.FromConfig(m.cluster, m.layout, m.name)
	if err != nil {
		m.t.Fatal(err)
	}
	cfg.NoFsync = true
	if _, err := etcdrestore.Restore(cfg, etcdrestore.Source{Database: bytes.NewReader(database), Cause: etcddata.Restoring, From: "prod-1"}); err != nil {
		m.t.Fatal(err)
	}
	staging := m.layout.EtcdData() + ".restoring"
	err = errors.Join(os.Mkdir(staging, 0o700),
		os.Rename(filepath.Join(m.layout.EtcdData(), "member"), filepath.Join(staging, "member")),
		os.Remove(filepath.Join(m.layout.State(), "etcd-generation.json"))) // it comes last
	if err != nil {
		m.t.Fatal(err)
	}
}

// snapshot is a database with one key, from a cluster of n masters that no longer exists.
func snapshot(t *testing.T, n int) []byte {
	t.Helper()
	c := etcdtest.Start(t, n, etcdtest.Options{})
	if _, err := c.Client().Put(t.Context(), "kept", "before"); err != nil {
		t.Fatal(err)
	}
	from, err := c.Client(c.Leader()).Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	var b bytes.Buffer
	if _, err := b.ReadFrom(etcdrestore.StripHash(from)); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// started is the last journal entry of a restore that machines reach here, without Kubernetes.
const started = StepServe + ":" + steps.Begun

// restoreOn runs the command on all machines at the same time. The first cut of them are
// interrupted at every journal entry.
func restoreOn(t *testing.T, database []byte, ms []*machine, cut int) rendezvous.Secrets {
	t.Helper()
	secrets, err := master.EnsureSecrets(layout.Layout{Root: t.TempDir()}, ms[0].cluster)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	began := time.Now()
	var wg sync.WaitGroup
	for i, m := range ms {
		wg.Go(func() {
			stops := []string{started}
			if i < cut {
				stops = entriesUntil(started)
			}
			for _, until := range stops {
				if _, err := m.restore(ctx, database, secrets, until); err != nil {
					t.Errorf("%s, until %s: %v", m.name, until, err)
					cancel()
					return
				}
				if i == 0 && until == StepIntent+":"+steps.Begun {
					m.cutWhileMoving(database)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("all have started after %v", time.Since(began).Round(time.Millisecond))
	if t.Failed() {
		t.FailNow()
	}
	return secrets
}

// entriesUntil returns the journal entries of a restore up to last.
func entriesUntil(last string) (all []string) {
	for _, step := range RestoreSteps() {
		all = append(all, step+":"+steps.Begun, step+":"+steps.Done)
	}
	return all[:slices.Index(all, last)+1]
}

// areRestored expects that the machines form one cluster of voters with the backup's data.
func areRestored(t *testing.T, ms []*machine) {
	t.Helper()
	ids := map[string]bool{}
	for _, m := range ms {
		r := newRun(Config{Layout: m.layout})
		r.cluster = m.cluster
		client, err := r.etcdClient()
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		client.SetEndpoints(clientURL(m))
		if got, err := client.Get(t.Context(), "kept"); err != nil || len(got.Kvs) != 1 {
			t.Errorf("%s has %v, %v", m.name, got, err)
		}
		members, err := client.MemberList(t.Context())
		if err != nil || len(members.Members) != len(ms) || slices.ContainsFunc(members.Members, (*etcdserverpb.Member).GetIsLearner) {
			t.Errorf("%s knows the members %v, %v", m.name, members, err)
		}
		g, err := etcddata.ReadGeneration(m.layout.State())
		if err != nil || g.From != "prod-1" {
			t.Errorf("%s is in %v, %v", m.name, g, err)
		}
		ids[g.ClusterID] = true
		if there, err := Restored(m.layout, "prod-1", false); !there || err != nil {
			t.Errorf("%s would be restored once more: %v", m.name, err)
		}
		if there, err := Restored(m.layout, "prod-2", false); there || err != nil {
			t.Errorf("%s takes another backup for the one it has: %v", m.name, err)
		}
	}
	if len(ids) != 1 {
		t.Errorf("they are of several clusters: %v", ids)
	}
}

// The same command runs on three empty machines. The one that restores the data, and one that
// joins it, are interrupted at every journal entry until everything has started. In the end all
// three form one cluster with the backup's data.
func TestThreeMachinesRestoreWhereverTwoAreInterrupted(t *testing.T) {
	t.Parallel()
	database, ms := snapshot(t, 1), newMachines(t, 3)
	secrets := restoreOn(t, database, ms, 2)
	areRestored(t, ms)

	// The same command changes nothing more.
	again, err := ms[2].restore(t.Context(), database, secrets, started)
	if err != nil || again.Etcd.Aside != "" || again.Repeated { // it continues: no run has got to the end
		t.Errorf("once more: %+v, %v", again.Etcd, err)
	}
	if left, err := filepath.Glob(ms[0].layout.EtcdData() + ".*"); err != nil || strings.Contains(strings.Join(left, " "), "restoring") {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// A backup of three masters makes a cluster of one or of five.
func TestRestoreOnAnotherNumberOfMachines(t *testing.T) {
	t.Parallel()
	database := snapshot(t, 3)
	for _, n := range []int{1, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			ms := newMachines(t, n)
			restoreOn(t, database, ms, 0)
			areRestored(t, ms)
		})
	}
}

// A joining machine keeps its old data until there is a cluster to join, so that its user can
// cancel until then.
func TestTheOldDataStayUntilTheRestoredClusterAnswers(t *testing.T) {
	m := newMachines(t, 1)[0]
	if _, err := master.EnsureSecrets(m.layout, m.cluster); err != nil {
		t.Fatal(err)
	}
	host, err := master.New(m.cluster, m.name, m.layout, master.Programs{})
	if err == nil {
		_, err = host.EnsureCertificates(false)
	}
	data := filepath.Join(m.layout.EtcdData(), "member")
	if err := errors.Join(err, os.MkdirAll(data, 0o700)); err != nil {
		t.Fatal(err)
	}
	r := &restoring{run: newRun(Config{Layout: m.layout, Restore: &Restore{}})}
	r.cluster, r.self = m.cluster, m.cluster.Masters[0]
	ctx, giveUp := context.WithCancel(t.Context())
	r.cfg.Progress = writerFunc(func(line []byte) (int, error) {
		if strings.Contains(string(line), "waiting") {
			giveUp()
		}
		return len(line), nil
	})
	if _, err := r.joinRestored(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(data); err != nil {
		t.Errorf("the old data: %v", err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func clientURL(m *machine) string {
	self, _ := m.cluster.MasterByName(m.name)
	return self.EtcdClientURL()
}

// An interrupted restore continues with the cluster that it began with. A completed one does
// nothing, unless --again is given.
func TestWhichRestoreContinues(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	if err := l.MkdirAll(); err != nil {
		t.Fatal(err)
	}
	member := func(clusterID, from string) {
		t.Helper()
		in := etcddata.NewIntent("prod", m1, []etcddata.Peer{{Name: m1, URL: "https://127.0.0.1:2380"}})
		in.State, in.MemberID, in.ClusterID = etcddata.Pending, "1", clusterID
		if err := errors.Join(os.RemoveAll(l.State()), os.MkdirAll(l.State(), 0o700), etcddata.WriteIntent(l.State(), l.EtcdData(), in)); err != nil {
			t.Fatal(err)
		}
		if err := (etcddata.Generation{Number: 2, ClusterID: clusterID, Cause: etcddata.Restoring, From: from}).Save(l.State()); err != nil {
			t.Fatal(err)
		}
	}
	cut := func(r RestoreRecord) Record {
		return Record{Command: CommandRestore, Restore: &r, Steps: []StepRecord{{Name: StepQuiet, State: steps.Begun}}}
	}
	for _, c := range []struct {
		what, id, from string // where this machine's data come from
		last           Record
		again          bool
		replaces       string
		there          bool
	}{
		{"a running cluster", "a", "", Record{}, false, "a", false},
		{"restored from it", "b", "b1", Record{}, false, "", true},
		{"restored from it, and again", "b", "b1", Record{}, true, "b", false},
		{"restored from another", "b", "b2", Record{}, false, "b", false},
		{"cut before it restored", "a", "", cut(RestoreRecord{"b1", "a"}), false, "a", false},
		{"cut after it restored", "b", "b1", cut(RestoreRecord{"b1", "a"}), false, "a", true},
		{"again, and cut before it restored", "b", "b1", cut(RestoreRecord{"b1", "b"}), false, "b", false},
		{"cut with another backup", "b", "b1", cut(RestoreRecord{"b2", "b"}), false, "", true},
	} {
		member(c.id, c.from)
		r, err := restoreRecord(c.last, "b1", c.again, l)
		if err != nil || r.Backup != "b1" || r.Replaces != c.replaces {
			t.Errorf("%s: %+v, %v; want that it replaces %q", c.what, r, err, c.replaces)
		}
		g, err := ownGeneration(l)
		if err != nil || r.created(g.Generation) != c.there {
			t.Errorf("%s: there: %v, %v", c.what, !c.there, err)
		}
	}
}

// An old member at an address outside the configuration does not take part in the rendezvous.
func TestAnOldMemberElsewhereStopsTheRestore(t *testing.T) {
	old, named := etcdtest.Address(t), etcdtest.Address(t)
	r := newRun(Config{Restore: &Restore{Members: map[string]string{old: m2, named: m3}}})
	r.cluster = testCluster()
	r.cluster.Masters = append(r.cluster.Masters, config.Master{Name: m3, Address: named})
	for _, address := range []string{named, old} {
		l, err := net.Listen("tcp", address+":2379")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		err = r.noOldMember(t.Context())
		if refused := exitcode.Of(err) == exitcode.Refused; refused != (address == old) {
			t.Errorf("somebody answers at %s: %v", address, err)
		}
	}
}

// A late machine may use a backup that the restored cluster has made. But a master that restores
// an old backup of its own cluster has no cluster to join.
func TestWhichClusterALateMasterJoins(t *testing.T) {
	restored := etcddata.Generation{ClusterID: "b", Cause: etcddata.Restoring, From: "b1"}
	for _, c := range []struct {
		what                     string
		backup, madeBy, replaces string
		joins                    bool
	}{
		{"the same backup", "b1", "a", "a", true},
		{"a later one, of the restored cluster", "b2", "b", "a", true},
		{"the same, on an empty machine", "b2", "b", "", true},
		{"back in time", "b2", "b", "b", false},
		{"another backup of the first cluster", "b0", "a", "", false},
	} {
		r := newRun(Config{Restore: &Restore{Backup: c.backup, MadeBy: c.madeBy}})
		r.journal = &journal{Record: Record{Restore: &RestoreRecord{c.backup, c.replaces}}}
		if got := r.isRestored(restored); got != c.joins {
			t.Errorf("%s: joins = %v", c.what, got)
		}
	}
}
