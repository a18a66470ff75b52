package bootstrap

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/retire"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
)

// attend does what a master's agent does at the rendezvous: it reports that there is a cluster,
// and hands out the keys.
func (m *machine) attend(ctx context.Context) error {
	token, err := pki.ReadToken(m.Layout.TokenFile())
	if err != nil {
		return err
	}
	key, err1 := rendezvous.Key(token, m.Cluster.Name)
	text, err2 := config.Marshal(m.Cluster)
	secrets, err3 := master.ReadSecrets(m.Layout, m.Cluster)
	id, err4 := rendezvous.MachineID(m.Layout)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	self, _ := m.Cluster.MasterByName(m.Name)
	card := rendezvous.Card{
		Name: m.Name, Address: self.Address, Machine: id, Phase: rendezvous.Member, Kubernetes: m.Cluster.Kubernetes.Version,
		Config: rendezvous.HashConfig(text), CA: secrets.Fingerprint(),
	}
	node, err := rendezvous.New(rendezvous.Config{
		Name: m.Name, Cluster: m.Cluster.Name, Bind: m.Cluster.RendezvousAddress(self), Key: key,
		Card:    func() rendezvous.Card { return card },
		Config:  func() ([]byte, error) { return text, nil },
		Secrets: func() (rendezvous.Secrets, error) { return secrets, nil },
	})
	if err != nil {
		return err
	}
	return node.Run(ctx)
}

// Three empty machines become a cluster. One is upgraded, leaves, is reset, and joins again. The commands are
// interrupted at every journal entry. The first machine creates the cluster, only once.
func TestInterruptedAtEachStep(t *testing.T) {
	t.Parallel()
	ms := newMachines(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range ms {
		m.Agent = m.attend
		wg.Go(func() {
			r := &run{&membership.Candidate{}}
			for _, at := range hosttest.Entries(steps.Names(r.steps(nil, nil, nil))...) {
				if _, err := m.interrupt(ctx, Run, at); err != nil {
					t.Errorf("%s, until %q: %v", m.Name, at, err)
					cancel()
					return
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	clusters, keys := map[string]bool{}, map[string]bool{}
	for _, m := range ms {
		in := must.Get(etcddata.ReadIntent(m.Layout.State()))(t)
		if founded := in.Action == etcddata.Create; founded != (m == ms[0]) {
			t.Errorf("%s founded: %v", m.Name, founded)
		}
		secrets := must.Get(master.ReadSecrets(m.Layout, m.Cluster))(t)
		clusters[in.ClusterID], keys[secrets.Fingerprint()] = true, true
	}
	if len(clusters) != 1 || len(keys) != 1 {
		t.Errorf("the clusters %v with the keys %v, want one", clusters, keys)
	}
	m := ms[0] // etcd's leader
	m.hasVoters(m1, m2, m3)
	m.restarts(ctx, systemd.FileName(master.APIServer))
	m.restarts(ctx, systemd.FileName(master.Podmaster+config.KubeScheduler))
	m.leaves(ctx)
	ms[1].hasVoters(m2, m3)
	m.resets(ctx)
	must.Get(m.run(ctx, membership.Request{JoinOnly: true}, ""))(t)
	m.hasVoters(m1, m2, m3)
}

// restarts does what an upgrade does after it has replaced a unit's program.
func (m *machine) restarts(ctx context.Context, unit string) {
	goal := converge.Restarted(unit)
	restart := func(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
		return nil, converge.Run(ctx, cfg, goal)
	}
	for _, at := range hosttest.Entries(steps.Names(goal(converge.New(m.Config(nil))))...) {
		before := maps.Clone(m.Starts)
		must.Get(m.interrupt(ctx, restart, at))(m.T)
		must.Get(m.interrupt(ctx, restart, ""))(m.T)
		for name, n := range m.Starts {
			if (n > before[name]) != (name == unit) {
				m.T.Fatalf("a restart of %s, interrupted at %q, has started %s %d times", unit, at, name, n-before[name])
			}
		}
	}
}

func (m *machine) leaves(ctx context.Context) {
	etcd := systemd.FileName(master.Etcd)
	for _, at := range hosttest.Entries(retire.LeaveSteps()...) {
		if _, err := m.interrupt(ctx, retire.LeaveMaster, at); err != nil {
			m.T.Fatalf("leave until %q: %v", at, err)
		}
		switch at {
		case retire.StepRemove + ":" + steps.Begun: // etcd panics if it is asked at the moment when it learns that it was removed
			_ = m.Stop(ctx, etcd)
		case retire.StepStopEtcd + ":" + steps.Begun: // a boot would still start it
			if err := m.Start(ctx, etcd); err == nil || !strings.Contains(err.Error(), "removed") {
				m.T.Fatalf("the removed member starts: %v", err)
			}
			m.refuses(ctx, "hactl leave finishes it")
		}
	}
	if len(m.Running())+len(m.Enabled) > 0 {
		m.T.Errorf("after leave, %v run, and %v are enabled", m.Running(), m.Enabled)
	}
}

func (m *machine) resets(ctx context.Context) {
	reset := func(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
		return retire.ResetMaster(ctx, cfg, false)
	}
	for _, at := range hosttest.Entries(retire.ResetSteps()...) {
		if _, err := m.interrupt(ctx, reset, at); err != nil {
			m.T.Fatalf("reset until %q: %v", at, err)
		}
		if at != "" {
			m.refuses(ctx, "hactl reset finishes it")
		}
	}
	left := must.Get(m.Rendered())(m.T)
	for _, dir := range []string{m.Layout.State(), m.Layout.Run(), m.Layout.Kubernetes()} {
		left = append(left, must.Get(filepath.Glob(dir+"/*"))(m.T)...)
	}
	if len(left) > 0 {
		m.T.Errorf("reset has left %v", left)
	}
}

// refuses expects that bootstrap is refused, with a message or hint that matches pattern.
func (m *machine) refuses(ctx context.Context, pattern string) {
	m.T.Helper()
	_, err := Run(ctx, m.Config(nil))
	if exitcode.Of(err) != exitcode.Refused || !regexp.MustCompile(pattern).MatchString(err.Error()+"\n"+exitcode.HintOf(err)) {
		m.T.Fatalf("got %v, want a refusal with %q", err, pattern)
	}
}

// attendEmpty holds the machine's bootstrap at the rendezvous until leave is called.
func (m *machine) attendEmpty(ctx context.Context) (leave func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		_, _ = Run(ctx, m.Config(func(step, state string) {
			if step == journal.StepMeet && state == steps.Done {
				<-ctx.Done()
			}
		}))
	})
	return func() { cancel(); wg.Wait() }
}

// whole is a host that stands for a whole machine, and so must have its master's address.
type whole struct{ *machine }

func (whole) UseHardwareWatchdog(context.Context) (string, error) { return "", nil }
func (whole) LeaveHardwareWatchdog(context.Context) error         { return nil }

// Machines that must not form a cluster do not, and say why.
func TestRefusals(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	newMachines(t, 2)[0].refuses(ctx, "use an odd number of masters")

	ms := newMachines(t, 3)
	m, cfg := ms[0], ms[0].Config(nil)
	cfg.Host, cfg.DryRun = whole{m}, true
	if _, err := Run(ctx, cfg); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "does not have the address") {
		t.Fatalf("at another address: %v", err)
	}
	m.says(ctx, membership.Request{JoinOnly: true}, "no master of a cluster is here")
	m.says(ctx, membership.Request{}, "m2 and m3 not here yet")

	ms[2].write(ms[2].Layout.TokenFile(), pki.NewToken(time.Time{}))
	leave := ms[2].attendEmpty(ctx)
	defer leave()
	m.says(ctx, membership.Request{}, "another token")
	leave()

	other := *m.Cluster
	other.Etcd.Quota = 4 << 30
	ms[1].configure(&other)
	ms[2].write(ms[2].Layout.TokenFile(), must.Get(pki.ReadToken(m.Layout.TokenFile()))(t))
	defer ms[1].attendEmpty(ctx)()
	defer ms[2].attendEmpty(ctx)()
	m.refuses(ctx, "(?s)another configuration on m2.*4Gi")
	if _, err := etcddata.ReadIntent(m.Layout.State()); err == nil {
		t.Error("m1 was told to become a member")
	}
}
