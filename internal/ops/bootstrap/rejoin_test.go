package bootstrap

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
)

// withKeys returns n machines that have the keys of one cluster.
func withKeys(t *testing.T, n int) []*machine {
	ms := newMachines(t, n)
	secrets, err := master.EnsureSecrets(layout.Layout{Root: t.TempDir()}, ms[0].Cluster)
	for _, m := range ms {
		err = errors.Join(err, master.WriteSecrets(m.Layout, m.Cluster, secrets))
	}
	must.Do(t, err)
	return ms
}

// journaled returns the machine's journal, and the names of its steps.
func (m *machine) journaled() (journal.Record, string) {
	last := must.Get(journal.Read(m.Layout))(m.T)
	var names []string
	for _, s := range last.Steps {
		names = append(names, s.Name)
	}
	return last, strings.Join(names, " ")
}

// A machine with the keys needs neither a token nor an agent at the rendezvous.
func TestRejoinMeetsNobody(t *testing.T) {
	t.Parallel()
	ms, voted := withKeys(t, 3), journal.StepVote+":"+steps.Done
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must.Do(t, os.Remove(ms[1].Layout.TokenFile()))
	must.Get(ms[0].run(ctx, membership.Request{Without: []string{m2, m3}}, voted))(t)
	_, err := ms[1].interrupt(ctx, Rejoin, voted)
	first, err1 := etcddata.ReadIntent(ms[0].Layout.State())
	joined, err2 := etcddata.ReadGeneration(ms[1].Layout.State())
	if err := errors.Join(err, err1, err2); err != nil || joined.ClusterID != first.ClusterID {
		t.Errorf("it is in the cluster %s, want %s; %v", joined.ClusterID, first.ClusterID, err)
	}
	for _, m := range ms[:2] {
		if _, got := m.journaled(); got != "preflight config meet secrets files units intent etcd vote" {
			t.Errorf("%s took the steps %s", m.Name, got)
		}
	}
}
