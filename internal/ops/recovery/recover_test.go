package recovery

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/storedtest"
	"github.com/hactl/hactl/test/testwait"
)

// patience is long enough for a slow, busy machine.
const patience = 2 * time.Minute

// Other roles of the test binary.
const (
	memberEnv = "HACTL_RECOVERY_MEMBER"
	killedEnv = "HACTL_RECOVERY_KILLED"
)

func TestMain(m *testing.M) {
	if root := os.Getenv(memberEnv); root != "" {
		runMember(layout.Layout{Root: root})
	}
	if root := os.Getenv(killedEnv); root != "" {
		runKilled(layout.Layout{Root: root}, os.Getenv("AT"))
	}
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		fmt.Fprintln(os.Stderr, "an agent took this program for hactl:", os.Args[1:])
		os.Exit(1)
	}
	parallel.AtLeast(3)
	etcdtest.VerifyTestMain(m)
}

// runMember runs a master's etcd process in the test binary.
func runMember(l layout.Layout) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	c, err := config.Load(l)
	if err == nil {
		var cfg etcdconf.Config
		if cfg, err = etcdconf.FromConfig(c, l, filepath.Base(l.Root)); err == nil {
			cfg.NoFsync = true
			var m *etcdcluster.Member
			if m, err = etcdcluster.New(cfg); err == nil {
				err = m.Run(ctx)
			}
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// host is a master on which only etcd runs. It is its own Manager.
type host struct {
	tb   testing.TB
	name string
	l    layout.Layout
	proc *exec.Cmd
}

func (h *host) Start(context.Context, string) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	h.proc = exec.Command(exe)
	h.proc.Env = append(os.Environ(), memberEnv+"="+h.l.Root)
	h.proc.Stderr = os.Stderr
	h.proc.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // a killed test leaves no processes behind
	return h.proc.Start()
}

func (h *host) Stop(context.Context, string) error {
	h.end(syscall.SIGTERM)
	return nil
}

func (h *host) end(sig syscall.Signal) {
	if h.proc != nil {
		_ = h.proc.Process.Signal(sig)
		_ = h.proc.Wait()
		h.proc = nil
	}
}

func (h *host) start() {
	h.tb.Helper()
	must.Do(h.tb, h.Start(h.tb.Context(), master.Etcd))
}

func kill(hosts []*host) {
	for _, h := range hosts {
		h.end(syscall.SIGKILL)
	}
}

func (h *host) data() etcddata.DataStatus {
	return etcddata.ReadDataStatus(h.l.State(), h.l.EtcdData())
}

// lose kills the host's member and deletes its data, like a lost disk.
func (h *host) lose() {
	h.end(syscall.SIGKILL)
	must.Do(h.tb, os.RemoveAll(h.l.EtcdData()))
}

// startHosts creates a cluster of n masters with their real certificates, and waits until each has
// its data on disk. The cluster's backups go to the given places.
func startHosts(t testing.TB, n int, places ...string) ([]*host, *config.Cluster) {
	t.Helper()
	c := config.Default()
	c.Name, c.Masters, c.Etcd.Backup.To = "prod", nil, places
	dir := t.TempDir()
	var hosts []*host
	for i := range n {
		name := fmt.Sprintf("m%d", i+1)
		c.Masters = append(c.Masters, config.Master{Name: name, Address: etcdtest.Address(t)})
		hosts = append(hosts, &host{tb: t, name: name, l: layout.Layout{Root: filepath.Join(dir, name)}})
	}
	text := must.Get(config.Marshal(c))(t)
	for i, h := range hosts {
		must.Do(t, errors.Join(h.l.MkdirAll(), atomicfile.Write(h.l.ConfigFile(), text, 0o600)))
		secrets := must.Get(master.EnsureSecrets(hosts[0].l, c))(t)
		if i > 0 {
			must.Do(t, master.WriteSecrets(h.l, c, secrets))
		}
		m := must.Get(master.New(c, h.name, h.l, master.Binaries{}))(t)
		must.Get(m.EnsureCertificates(false))(t)
		must.Do(t, etcddata.WriteIntent(h.l.State(), h.l.EtcdData(), etcddata.NewIntent(c.Name, h.name, etcdconf.Peers(c))))
		h.start()
		t.Cleanup(func() { h.end(syscall.SIGKILL) })
	}
	for _, h := range hosts { // a majority accepts writes while the others have yet to make their files
		cl := client(t, c, h)
		testwait.For(t, h.name+" to serve", patience, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := cl.Get(ctx, layout.KeyProbe)
			return err
		})
		store(t, c, h)
	}
	return hosts, c
}

// clientTLS is the configuration with which a master's programs use etcd.
func clientTLS(t testing.TB, h *host) *tls.Config {
	t.Helper()
	return must.Get(connect.EtcdTLS(h.l))(t)
}

// client returns a client for the members of the given hosts.
func client(t testing.TB, c *config.Cluster, hosts ...*host) *clientv3.Client {
	t.Helper()
	var urls []string
	for _, h := range hosts {
		m, _ := c.MasterByName(h.name)
		urls = append(urls, m.EtcdClientURL())
	}
	cl := must.Get(clientv3.New(clientv3.Config{Endpoints: urls, TLS: clientTLS(t, hosts[0]), Logger: zap.NewNop()}))(t)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// store makes a member write its database to the disk, as it does by itself ten times a second. Until
// then a new member has everything only in its log, and cannot be recovered from that alone.
func store(t testing.TB, c *config.Cluster, h *host) {
	t.Helper()
	snapshot, err := client(t, c, h).Snapshot(t.Context())
	if err == nil {
		_, err = io.Copy(io.Discard, snapshot)
		err = errors.Join(err, snapshot.Close())
	}
	must.Do(t, err)
}

// storeKey is store, once the member has the key.
func storeKey(t *testing.T, c *config.Cluster, h *host, key string) {
	t.Helper()
	testwait.For(t, h.name+" to have "+key, patience, func() error {
		got, err := client(t, c, h).Get(t.Context(), key, clientv3.WithSerializable())
		if err == nil && len(got.Kvs) == 0 {
			err = errors.New("not yet")
		}
		return err
	})
	store(t, c, h)
}

// write lets several clients put keys until ctx ends, and returns those that etcd has
// acknowledged. began is closed when there are some.
func write(ctx context.Context, cl *clientv3.Client, began chan<- struct{}) []string {
	var mu sync.Mutex
	var acked []string
	var wg sync.WaitGroup
	for w := range 16 {
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				key := fmt.Sprintf("written/%02d/%06d", w, i)
				if _, err := cl.Put(ctx, key, "v"); err != nil {
					continue
				}
				mu.Lock()
				if acked = append(acked, key); len(acked) == 1000 {
					close(began)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return acked
}

// logged returns the keys in the log of a stopped member, committed or not.
func logged(t testing.TB, h *host) map[string]bool {
	t.Helper()
	w := must.Get(wal.OpenForRead(zap.NewNop(), datadir.ToWALDir(h.l.EtcdData()), &walpb.Snapshot{}))(t)
	defer w.Close()
	_, _, entries, err := w.ReadAll()
	must.Do(t, err)
	keys := map[string]bool{}
	for _, e := range entries {
		var r etcdserverpb.InternalRaftRequest
		if proto.Unmarshal(e.Data, &r) == nil && r.GetPut() != nil {
			keys[string(r.GetPut().GetKey())] = true
		}
	}
	return keys
}

// putPod writes a StatefulSet's pod.
func putPod(t *testing.T, c *config.Cluster, h *host) {
	t.Helper()
	m, _ := c.MasterByName(h.name)
	cl := must.Get(connect.EtcdAsAPIServer(h.l, m.EtcdClientURL()))(t)
	defer cl.Close()
	must.Get(cl.Put(t.Context(), storedtest.DatabaseKey, string(storedtest.Value(t, storedtest.DatabasePod("old")))))(t)
}

func wantHeld(t *testing.T, cl *clientv3.Client, pods int) {
	t.Helper()
	if held, err := (podhold.Store{KV: cl, Pods: "/registry/pods/"}).Held(t.Context()); err != nil || len(held) != pods {
		t.Errorf("%d pods are held, want %d: %v", len(held), pods, err)
	}
}

func TestRecover(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d of %d left", n/2, n), func(t *testing.T) {
			t.Parallel()
			recoverFrom(t, n)
		})
	}
}

// recoverFrom destroys most of n masters during writes, and recovers from the remaining ones.
func recoverFrom(t *testing.T, n int) {
	hosts, c := startHosts(t, n, "dir:///backups")
	left := hosts[n-n/2:]
	all := client(t, c, hosts...)
	put(t, all, "written/first")
	putPod(t, c, hosts[0])
	writing, stop := context.WithCancel(t.Context())
	began, done := make(chan struct{}), make(chan []string, 1)
	go func() { done <- write(writing, all, began) }()
	<-began
	kill(hosts[:n-n/2])
	stop()
	acked := <-done

	cfg := Config{Cluster: c, Layout: left[0].l, Self: left[0].name, Locals: localsOf(left), Manager: left[0], BackupWait: patience, Say: t.Logf}
	testwait.For(t, "a refusal, for the others may come back", patience, func() error {
		_, _, err := Find(t.Context(), cfg) // at first they still follow the dead leader
		if err == nil || !strings.Contains(err.Error(), "may come back") {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
	for _, h := range hosts[:n-n/2] {
		cfg.Lost = append(cfg.Lost, h.name)
	}
	ms, found, err := Find(t.Context(), cfg)
	if err != nil {
		t.Fatalf("%+v: %v", ms, err)
	}
	i := slices.IndexFunc(left, func(h *host) bool { return h.name == found.Newest })
	newest := left[i]
	cfg.Self, cfg.Layout, cfg.Manager = newest.name, newest.l, newest
	newest.end(syscall.SIGKILL) // only its disk matters
	have := logged(t, newest)
	warnsOfCronJobs(t, cfg, func(o Options) error { _, err := Recover(t.Context(), o); return err })

	r := must.Get(Run(t.Context(), cfg))(t)
	t.Logf("%d acknowledged, %d in the log of %s; %+v", len(acked), len(have), newest.name, r)
	if r.Backup == "" || r.Aside == "" {
		t.Errorf("no backup, or nothing kept aside: %+v", r)
	}
	cl := client(t, c, newest)
	wantHeld(t, cl, 1)
	got := must.Get(cl.Get(t.Context(), "written/", clientv3.WithPrefix(), clientv3.WithKeysOnly()))(t)
	now := map[string]bool{}
	for _, kv := range got.Kvs {
		now[string(kv.Key)] = true
	}
	for _, key := range acked {
		if have[key] && !now[key] {
			t.Errorf("%s was acknowledged and in the log, and is lost", key)
		}
	}
	if _, err := os.Stat(journalFile(newest.l)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the journal is still there: %v", err)
	}
	if _, err := Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "follows a leader") {
		t.Errorf("once more: %v", err)
	}
	for _, h := range left {
		if h != newest {
			joinAnew(t, c, h)
		}
	}
}

// joinAnew does what the agent does on a master whose cluster was recovered without it, while all
// remaining masters still run.
func joinAnew(t *testing.T, c *config.Cluster, h *host) {
	t.Helper()
	cfg := must.Get(etcdconf.FromConfig(c, h.l, h.name))(t)
	admin := etcdadmin.New(etcdadmin.Config{Endpoints: c.EtcdClientURLs(), TLS: clientTLS(t, h)})
	ms := must.Get(admin.Members(t.Context()))(t)
	if well, all := etcdadmin.Voters(ms); well != 1 || all != 1 {
		t.Errorf("%d of %d voters are well, want the one of the new cluster: %+v", well, all, ms)
	}
	h.end(syscall.SIGTERM)
	must.Get(admin.Rejoin(t.Context(), cfg))(t)
	h.start()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if m, err := admin.Do(ctx, etcdadmin.Step{Kind: etcdadmin.Promote, Peer: etcddata.Peer{Name: h.name, URL: cfg.PeerURL}}); err != nil || m.Role != etcdadmin.Voter {
		t.Errorf("%s is %+v, %v; want a voter", h.name, m, err)
	}
}

// If a disk with newer data comes back while the recovery is being prepared, the recovery stops.
// Nothing is moved, and etcd runs as before.
func TestNewerDataComeBackMeanwhile(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 5)
	cl := client(t, c, hosts[:4]...)
	put(t, cl, "both")
	m4, m5 := hosts[3], hosts[4]
	storeKey(t, c, m5, "both")
	m5.end(syscall.SIGKILL)
	put(t, cl, "m4 alone")
	testwait.Until(t, "m4 to have more", patience, func() bool { return m4.data().Newer(m5.data()) })
	kill(hosts)
	away := m4.l.EtcdData() + ".unmounted"
	must.Do(t, os.Rename(m4.l.EtcdData(), away))
	before := m5.data()
	_, err := Run(t.Context(), Config{
		Cluster: c, Layout: m5.l, Self: m5.name, Locals: localsOf(hosts[3:]),
		Lost: []string{"m1", "m2", "m3"}, Manager: m5, Say: t.Logf,
		Reached: func(step, state string) {
			if step == stepPrepare && state == "done" {
				if err := os.Rename(away, m4.l.EtcdData()); err != nil {
					t.Error(err)
				}
			}
		},
	})
	if err == nil || !strings.Contains(err.Error(), "the newest data is on m4") {
		t.Errorf("got %v, want that m4 has the newest data", err)
	}
	if m5.proc == nil {
		t.Error("etcd was not started again")
	}
	m5.end(syscall.SIGKILL)
	if now := m5.data(); now.ClusterID != before.ClusterID || Begun(m5.l) {
		t.Errorf("m5 had %+v, and has %+v", before, now)
	}
}

// runKilled recovers the master with this layout, and exits when it reaches the step.
func runKilled(l layout.Layout, at string) {
	c, err := config.Load(l)
	if err == nil {
		_, err = Run(context.Background(), Config{
			Cluster: c, Layout: l, Self: filepath.Base(l.Root), Lost: []string{"m1", "m2"}, Manager: nobody{}, Say: func(string, ...any) {},
			Reached: func(step, state string) {
				if step+" "+state == at {
					_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
					select {}
				}
			},
		})
	}
	fmt.Fprintln(os.Stderr, "not killed:", err)
	os.Exit(1)
}

// ended manages a member without a quorum, for a command that its user cancels.
type ended struct {
	end     context.CancelFunc
	scratch string
	started int
	left    error // if the member looks for the scratch directory when it starts
}

func (m *ended) Stop(ctx context.Context, _ string) error {
	m.end()
	return ctx.Err()
}

func (m *ended) Start(ctx context.Context, _ string) error {
	m.started++
	_, m.left = os.Stat(m.scratch)
	<-ctx.Done() // without a quorum it never becomes ready
	return ctx.Err()
}

// If a user cancels the command after etcd was stopped, the command first frees the disk space,
// then starts etcd again, and does not wait for a quorum.
func endedByItsUser(t *testing.T, cfg Config) {
	t.Helper()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	m := &ended{end: end, scratch: scratchDir(cfg.Layout)}
	must.Do(t, os.MkdirAll(m.scratch, 0o700)) // left by a killed one
	cfg.Manager = m
	if _, err := Run(ctx, cfg); !errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("ended by its user: %v", err)
	}
	if m.started != 1 || !errors.Is(m.left, fs.ErrNotExist) {
		t.Errorf("etcd was started %d times, and its room on the disk: %v", m.started, m.left)
	}
}

// If a restore is running on this machine, it uses the same directory as a recovery.
func TestOneCommandAtATime(t *testing.T) {
	c, l := config.Default(), layout.Layout{Root: t.TempDir()}
	c.Masters = []config.Master{{Name: "m1", Address: "127.0.0.1"}}
	must.Do(t, l.MkdirAll())
	unlock := must.Get(steps.Lock(l.State()))(t)
	defer unlock()
	if _, err := Run(t.Context(), Config{Cluster: c, Layout: l, Self: "m1", Manager: nobody{}, Say: t.Logf}); err == nil || !strings.Contains(err.Error(), "another hactl") {
		t.Errorf("beside another command: %v", err)
	}
}

// nobody manages a member that the test itself starts.
type nobody struct{}

func (nobody) Start(context.Context, string) error { return nil }
func (nobody) Stop(context.Context, string) error  { return nil }

// If the command is killed at any step, running it again continues, and nothing is lost.
func TestKilledAnywhere(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	put(t, client(t, c, hosts...), "written/kept")
	m3 := hosts[2]
	storeKey(t, c, m3, "written/kept")
	kill(hosts)
	cfg := Config{Cluster: c, Layout: m3.l, Self: "m3", Lost: []string{"m1", "m2"}, Manager: m3, Say: t.Logf}
	endedByItsUser(t, cfg)
	exe := must.Get(os.Executable())(t)
	for _, step := range append(steps.Names(append(new(run).preparation(), new(run).exchange()...)), stepStart) {
		for _, state := range []string{"begun", "done"} {
			if step+state == stepStart+"done" {
				m3.start() // the command waits for a running member
			}
			cmd := exec.Command(exe)
			cmd.Env = append(os.Environ(), killedEnv+"="+m3.l.Root, "AT="+step+" "+state)
			out, err := cmd.CombinedOutput()
			if ended := (&exec.ExitError{}); !errors.As(err, &ended) || ended.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
				t.Fatalf("%s %s: %v: %s", step, state, err, out)
			}
			if step == stepRecord && state == "done" {
				cutWhileMoving(t, m3)
			}
		}
	}
	m3.end(syscall.SIGKILL)
	if !Begun(m3.l) {
		t.Error("nothing tells that a recovery was begun")
	}
	must.Get(Run(t.Context(), cfg))(t)
	if got, err := client(t, c, m3).Get(t.Context(), "written/kept"); err != nil || len(got.Kvs) != 1 {
		t.Errorf("after it: %v, %v", got, err)
	}
	outlived(t, cfg)
}

// outlived simulates a journal that still exists although the recovered cluster has been serving
// for a long time, because the user cancelled the command while it was waiting. It must neither
// restore the data from before the recovery, nor skip the question before the next one.
func outlived(t *testing.T, cfg Config) {
	t.Helper()
	now := etcddata.ReadDataStatus(cfg.Layout.State(), cfg.Layout.EtcdData())
	leave := func(j journal) {
		must.Do(t, j.write(cfg.Layout))
	}
	leave(journal{From: now.ClusterID, To: "1"})
	if Begun(cfg.Layout) {
		t.Error("a recovery that moved nothing counts as begun")
	}
	leave(journal{From: "1", To: "2"})
	if Begun(cfg.Layout) {
		t.Error("a recovery of another life of the cluster counts as begun")
	}
	if len(now.Ancestors) == 0 {
		t.Fatalf("no ancestors: %+v", now)
	}
	for _, before := range now.Ancestors {
		leave(journal{From: before, To: now.ClusterID})
		if !Begun(cfg.Layout) {
			t.Error("a recovery whose cluster nobody has joined does not count as begun")
		}
	}
	cfg.Manager.(*host).lose()
	if Begun(cfg.Layout) {
		t.Error("a recovery counts as begun whose data were lost since")
	}
	if _, err := Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "no master that answers has any data") {
		t.Errorf("with the new data lost: %v", err)
	}
	if dir := cfg.Layout.EtcdData(); etcddata.ReadDataStatus(cfg.Layout.State(), dir).State != etcddata.DataLost {
		t.Errorf("old data came back to %s", dir)
	}
}

// cutWhileMoving leaves the data like a recovery that was killed between its two moves.
func cutWhileMoving(t *testing.T, h *host) {
	t.Helper()
	intent, err := os.ReadFile(filepath.Join(h.l.State(), "etcd-intent.json"))
	if err == nil {
		err = os.WriteFile(filepath.Join(h.l.EtcdData(), "member", "etcd-intent.json"), intent, 0o600)
	}
	if err == nil {
		err = os.Rename(h.l.EtcdData(), h.l.EtcdData()+".before-restore-20260101-000000.000")
	}
	must.Do(t, err)
}
