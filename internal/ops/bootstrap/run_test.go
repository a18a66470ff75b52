package bootstrap

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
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

// The same command runs on three empty machines, and each is interrupted at every journal entry
// until only steps that wait for others are left. The first one creates the cluster, only once.
// The others get its keys, and become voters of the same cluster.
func TestThreeMachinesCreateOneClusterWhereverTheyAreInterrupted(t *testing.T) {
	t.Parallel()
	ms := newMachines(t, 3)
	token := pki.NewToken(time.Now().Add(time.Hour)) + "\n"
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range ms {
		if err := atomicfile.MkdirWrite(m.Layout.TokenFile(), []byte(token), 0o600, 0o700); err != nil {
			t.Fatal(err)
		}
		m.Agent = m.attend
		wg.Go(func() {
			for _, step := range Steps() {
				for _, state := range []string{steps.Begun, steps.Done} {
					if step == journal.StepServe && state == steps.Done {
						return // nothing here would serve
					}
					if _, err := m.run(ctx, membership.Request{}, step+":"+state); err != nil {
						t.Errorf("%s, cut at %s:%s: %v", m.Name, step, state, err)
						cancel()
						return
					}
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
		in, err := etcddata.ReadIntent(m.Layout.State())
		if err != nil {
			t.Fatal(err)
		}
		if founded := in.Action == etcddata.Create; founded != (m == ms[0]) {
			t.Errorf("%s founded: %v", m.Name, founded)
		}
		secrets, err := master.ReadSecrets(m.Layout, m.Cluster)
		if err != nil {
			t.Fatal(err)
		}
		clusters[in.ClusterID], keys[secrets.Fingerprint()] = true, true
	}
	if len(clusters) != 1 || len(keys) != 1 {
		t.Errorf("the clusters %v with the keys %v, want one", clusters, keys)
	}
	r := converge.New(converge.Config{Layout: ms[0].Layout})
	r.Cluster = ms[0].Cluster
	admin, err := r.Admin()
	if err != nil {
		t.Fatal(err)
	}
	members, err := admin.Members(ctx)
	if err != nil || len(members) != 3 {
		t.Fatalf("members %+v, %v", members, err)
	}
	for _, m := range members {
		if !m.Healthy() || m.Role == etcdadmin.Learner {
			t.Errorf("no voter: %+v", m)
		}
	}
}
