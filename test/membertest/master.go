package membertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Patience is for a slow and busy machine.
const Patience = 2 * time.Minute

// Runner is an etcdcluster.Member. That package is not imported here, so that its own tests, and those
// of the packages that it imports, can use this one.
type Runner interface {
	Run(context.Context) error
	Server() *etcdserver.EtcdServer
}

// newMember is set once, by Main.
var newMember func(etcdconf.Config) (Runner, error)

// Main is the TestMain of a package that uses this one; constructor is etcdcluster.New. It runs the
// tests and checks for leaked goroutines, or runs a member if RunProcess has started the test binary.
func Main[R Runner](m *testing.M, constructor func(etcdconf.Config) (R, error)) {
	newMember = func(cfg etcdconf.Config) (Runner, error) { return constructor(cfg) }
	memberMain()
	etcdtest.VerifyTestMain(m)
}

// Calm are options for tests in which no leader must be lost only because the machine is busy.
var Calm = etcdtest.Options{Heartbeat: 300 * time.Millisecond, Election: 3 * time.Second}

// MakeCalm gives masters that have not started the times of Calm, and returns them.
func MakeCalm(ms []*Master) []*Master {
	for _, m := range ms {
		m.Cfg.Heartbeat, m.Cfg.Election = Calm.Heartbeat, Calm.Election
	}
	return ms
}

// Master is a machine of a test's cluster.
type Master struct {
	TB  testing.TB
	Cfg etcdconf.Config

	mu     sync.Mutex
	states []string
	Member Runner             // the present or last one
	Cancel context.CancelFunc // tells the member to stop, without waiting
	ended  chan error
}

// NewMasters returns n machines, each with its own loopback address.
func NewMasters(tb testing.TB, n int) []*Master {
	tb.Helper()
	var ms []*Master
	for i := range n {
		ms = append(ms, NewMaster(tb, fmt.Sprintf("m%d", i+1)))
	}
	return ms
}

// NewMaster returns a machine with its own loopback address and directories.
func NewMaster(tb testing.TB, name string) *Master {
	tb.Helper()
	addr, dir := etcdtest.Address(tb), tb.TempDir()
	return &Master{TB: tb, Cfg: etcdconf.Config{
		Name: name, Cluster: "prod", StateDir: dir, DataDir: filepath.Join(dir, "etcd"),
		ClientURL: "http://" + addr + ":2379", PeerURL: "http://" + addr + ":2380", MetricsURL: "http://" + addr + ":2381",
		NoFsync: true,
	}}
}

func peersOf(ms []*Master) []etcddata.Peer {
	var ps []etcddata.Peer
	for _, m := range ms {
		ps = append(ps, etcddata.Peer{Name: m.Cfg.Name, URL: m.Cfg.PeerURL})
	}
	return ps
}

// WriteIntent writes the intent to create a cluster of ms on m.
func (m *Master) WriteIntent(ms []*Master) {
	m.TB.Helper()
	if err := etcddata.WriteIntent(m.Cfg.StateDir, m.Cfg.DataDir, etcddata.NewIntent(m.Cfg.Cluster, m.Cfg.Name, peersOf(ms))); err != nil {
		m.TB.Fatal(err)
	}
}

// Start runs the member until the end of the test, or until Stop.
func (m *Master) Start() {
	m.TB.Helper()
	cfg := m.Cfg
	m.mu.Lock()
	m.states = nil
	m.mu.Unlock()
	cfg.Notify = func(s string) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.states = append(m.states, s)
	}
	member, err := newMember(cfg)
	if err != nil {
		m.TB.Fatal(err)
	}
	m.Member = member
	ctx, cancel := context.WithCancel(context.Background())
	m.Cancel, m.ended = cancel, make(chan error, 1)
	ended := m.ended
	go func() { ended <- member.Run(ctx) }()
	m.TB.Cleanup(func() {
		cancel()
		if m.ended == ended {
			_ = <-ended //nolint:staticcheck // errcheck wants the assignment; the test is over
		}
	})
}

// Server returns the etcd server of the present or last member.
func (m *Master) Server() *etcdserver.EtcdServer { return m.Member.Server() }

// Stop stops the member and returns Run's error.
func (m *Master) Stop() error {
	m.TB.Helper()
	m.Cancel()
	return m.Wait()
}

// Wait waits until the member has ended, and returns Run's error.
func (m *Master) Wait() error {
	m.TB.Helper()
	select {
	case err := <-m.ended:
		m.ended = nil
		return err
	case <-time.After(Patience):
		m.TB.Fatalf("%s does not end; it said %q", m.Cfg.Name, m.Said())
		return nil
	}
}

// Said returns the states that the member has sent to its supervisor since its start.
func (m *Master) Said() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.states)
}

// WaitSaid waits until one of these states contains what.
func (m *Master) WaitSaid(what string) {
	m.TB.Helper()
	testwait.For(m.TB, m.Cfg.Name+" to say "+what, Patience, func() error {
		select {
		case err := <-m.ended:
			m.ended <- err
			m.TB.Fatalf("%s ended: %v", m.Cfg.Name, err)
		default:
		}
		if said := m.Said(); !slices.ContainsFunc(said, func(s string) bool { return strings.Contains(s, what) }) {
			return fmt.Errorf("it said %q", said)
		}
		return nil
	})
}

// Client returns a client without TLS for this member alone.
func (m *Master) Client() *clientv3.Client {
	m.TB.Helper()
	cl, err := clientv3.New(clientv3.Config{Endpoints: []string{m.Cfg.ClientURL}, Logger: zap.NewNop()})
	if err != nil {
		m.TB.Fatal(err)
	}
	m.TB.Cleanup(func() { _ = cl.Close() })
	return cl
}

// StartAll creates a cluster of ms and waits until all serve.
func StartAll(ms []*Master) {
	for _, m := range ms {
		m.TB.Helper()
		m.WriteIntent(ms)
	}
	StartEach(ms...)
}

// LeaderOf waits until one of the running members leads, and returns it.
func LeaderOf(tb testing.TB, ms []*Master) *Master {
	tb.Helper()
	var leader *Master
	testwait.For(tb, "a leader", Patience, func() error {
		for _, m := range ms {
			if m.ended == nil {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
			cl := m.Client()
			st, err := cl.Status(ctx, m.Cfg.ClientURL)
			_ = cl.Close()
			cancel()
			if err == nil && st.Leader == st.Header.MemberId {
				leader = m
				return nil
			}
		}
		return errors.New("none of the members leads")
	})
	return leader
}

// MustPut writes a key through m, and tries again until that succeeds.
func MustPut(tb testing.TB, m *Master, key, value string) {
	tb.Helper()
	cl := m.Client()
	testwait.For(tb, "a write through "+m.Cfg.Name, Patience, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := cl.Put(ctx, key, value)
		return err
	})
}

// WantErr ends the test unless err wraps want.
func WantErr(tb testing.TB, err, want error) {
	tb.Helper()
	if !errors.Is(err, want) {
		tb.Fatalf("got error %v, want %v", err, want)
	}
}

// RemoveAll removes dir, or ends the test.
func RemoveAll(tb testing.TB, dir string) {
	tb.Helper()
	must.Do(tb, os.RemoveAll(dir))
}

// ClientWith returns a client of m with one of the certificates in l's PKI directory.
func ClientWith(tb testing.TB, m *Master, l layout.Layout, name string) *clientv3.Client {
	tb.Helper()
	file := filepath.Join(l.PKI(), name)
	conf := must.Get(pki.ClientTLS(pki.Files{Cert: file + ".crt", Key: file + ".key", CA: etcdconf.ClientFiles(l).CA}))(tb)
	cl := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{m.Cfg.ClientURL}, TLS: conf, Logger: zap.NewNop()}))(tb)
	tb.Cleanup(func() { _ = cl.Close() })
	return cl
}

// LeaderOfProcesses is LeaderOf for members in separate processes.
func LeaderOfProcesses(t testing.TB, ms []*Master) *Master {
	t.Helper()
	for _, m := range ms {
		m.ended = make(chan error) // LeaderOf ignores members that never ran
	}
	defer func() {
		for _, m := range ms {
			m.ended = nil
		}
	}()
	return LeaderOf(t, ms)
}

// WaitServing waits until the member answers, whichever process it runs in.
func (m *Master) WaitServing() {
	m.TB.Helper()
	etcdtest.AwaitListener(m.TB, m.Cfg.ClientURL)
	cl := m.Client()
	defer cl.Close()
	testwait.For(m.TB, m.Cfg.Name+" to serve", Patience, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := cl.Get(ctx, "k")
		return err
	})
}

// Sole starts a cluster of one member.
func Sole(tb testing.TB) *Master {
	tb.Helper()
	ms := NewMasters(tb, 1)
	StartAll(ms)
	return ms[0]
}

// Endpoints returns the client URLs of ms.
func Endpoints(ms []*Master) (urls []string) {
	for _, m := range ms {
		urls = append(urls, m.Cfg.ClientURL)
	}
	return urls
}

// StopEach stops the members one by one, and ends the test if one fails.
func StopEach(ms ...*Master) {
	for _, m := range ms {
		m.TB.Helper()
		if err := m.Stop(); err != nil {
			m.TB.Fatal(err)
		}
	}
}

// StartEach starts members that have an intent, and waits until all serve.
func StartEach(ms ...*Master) {
	for _, m := range ms {
		m.Start()
	}
	elect(ms)
	for _, m := range ms {
		m.WaitSaid("READY=1")
	}
}

// elect spares members that start together the wait for an election. It leaves them alone if one holds
// back, or if they are a minority, because the others may have a leader.
func elect(ms []*Master) {
	var servers []*etcdserver.EtcdServer
	for end := time.Now().Add(time.Second); len(servers) < len(ms) && time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		if s := ms[len(servers)].Server(); s != nil {
			servers = append(servers, s)
		}
	}
	if len(ms) > 0 && len(servers) == len(ms) && 2*len(ms) > len(servers[0].Cluster().Members()) {
		etcdtest.Elect(servers...)
	}
}

// TLSMasters returns masters from a configuration, with real certificates, each in its own
// directory.
func TLSMasters(t testing.TB, n int) ([]*Master, []layout.Layout, *config.Cluster) {
	t.Helper()
	c := config.Default()
	c.Name = "prod"
	for _, name := range []string{"m1", "m2", "m3"}[:n] {
		c.Masters = append(c.Masters, config.Master{Name: name, Address: etcdtest.Address(t)})
	}
	var ms []*Master
	var ls []layout.Layout
	var cas pki.CASet // those of the first master
	for i, m := range c.Masters {
		l := layout.Layout{Root: t.TempDir()}
		must.Do(t, l.MkdirAll())
		store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: c.Name})
		must.Do(t, err)
		if i == 0 {
			if _, err = store.EnsureCAs(); err == nil {
				cas, err = store.ReadCAs()
			}
		} else {
			_, err = store.WriteCAs(cas)
		}
		must.Do(t, err)
		must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: m.Name, Address: m.Address}, ServiceIP: "10.96.0.1"}))(t)
		cfg, err := etcdconf.FromConfig(c, l, m.Name)
		must.Do(t, err)
		cfg.NoFsync = true
		ms, ls = append(ms, &Master{TB: t, Cfg: cfg}), append(ls, l)
	}
	return ms, ls, c
}
