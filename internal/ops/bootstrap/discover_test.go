package bootstrap

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// newSearchers returns n machines with the same token, and a file that expects three masters and names
// the first machine as its seed.
func newSearchers(t *testing.T, n int) (ms []*machine, reqs []membership.Request) {
	ms = newMachines(t, n)
	c := *ms[0].Cluster
	for _, m := range c.Masters {
		reqs = append(reqs, membership.Request{Address: netip.MustParseAddr(m.Address)})
	}
	c.Masters, c.Discovery = nil, &config.Discovery{Seeds: []string{c.Masters[0].Address}, Expect: 3}
	for _, m := range ms {
		m.configure(&c)
	}
	return ms, reqs
}

// Three machines discover each other, are interrupted before and after the list is stored, and create one
// cluster. A member that has lost its list does not search again, and two more machines learn that they
// are not needed.
func TestDiscoveryCreatesOneCluster(t *testing.T) {
	t.Parallel()
	ms, reqs := newSearchers(t, 5)
	ms[0].Cluster.Masters = ms[0].Cluster.Masters[:3] // what the test's members and agents are told
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range ms[:3] {
		m.Agent = m.attend
		wg.Go(func() {
			for _, at := range []string{membership.StepDiscover + ":" + steps.Begun, membership.StepDiscover + ":" + steps.Done, journal.StepSecrets + ":" + steps.Done, journal.StepServe + ":" + steps.Begun} {
				if _, err := m.run(ctx, reqs[i], at); err != nil {
					t.Errorf("%s, cut at %s: %v", m.Name, at, err)
					cancel()
					return
				}
			}
		})
	}
	if wg.Wait(); t.Failed() {
		return
	}
	clusters := map[string]bool{}
	for _, m := range ms[:3] {
		in := must.Get(etcddata.ReadIntent(m.Layout.State()))(t)
		clusters[in.ClusterID] = true
	}
	if len(clusters) != 1 {
		t.Errorf("the clusters %v, want one", clusters)
	}

	must.Do(t, os.Remove(config.DiscoveredFile(ms[1].Layout)))
	if _, err := ms[1].run(ctx, reqs[1], ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "keys or data of a cluster") {
		t.Errorf("a member without its list: %v", err)
	}

	for _, i := range []int{3, 4} {
		wg.Go(func() {
			for range 2 {
				if _, err := ms[i].run(ctx, reqs[i], ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "not one of the masters") {
					t.Errorf("%s, one too many: %v", ms[i].Name, err)
				}
			}
			if s, err := master.ReadSecrets(ms[i].Layout, ms[i].Cluster); s != nil || err != nil {
				t.Errorf("%s has keys; %v", ms[i].Name, err)
			}
		})
	}
	wg.Wait()
}

// The first seed has lost its disk, and two new machines are waiting, enough for a list. It takes the one
// of a master that calls it.
func TestASeedWithoutItsDiskTakesTheOldList(t *testing.T) {
	t.Parallel()
	ms, reqs := newSearchers(t, 5)
	old := ms[0].Cluster.Masters[:3]
	must.Do(t, config.RecordDiscovered(ms[1].Layout, old))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	var wg, all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	stays := func(i int) { all.Go(func() { _, _ = ms[i].run(ctx, reqs[i], "") }) } // it waits for m3 until the test ends
	stays(1)
	testwait.For(t, "m2 at the rendezvous", time.Minute, func() error {
		j, err := journal.Read(ms[1].Layout)
		if err == nil && j.InterruptedAt() != journal.StepSecrets {
			err = errors.New("it is at the step " + j.InterruptedAt())
		}
		return err
	})
	for _, i := range []int{3, 4} {
		wg.Go(func() {
			if _, err := ms[i].run(ctx, reqs[i], ""); exitcode.Of(err) != exitcode.Refused {
				t.Errorf("%s: %v", ms[i].Name, err)
			}
		})
	}
	stays(0)
	wg.Wait()
	for _, i := range []int{3, 4} {
		if c, err := config.Load(ms[i].Layout); err != nil || !reflect.DeepEqual(c.Masters, old) {
			t.Errorf("%s has %+v, %v", ms[i].Name, c, err)
		}
	}
}

func TestDiscoveryStoresNothingUnlessItIsDone(t *testing.T) {
	t.Parallel()
	ms, reqs := newSearchers(t, 1)
	m := ms[0]
	dry := m.Config(nil)
	dry.DryRun = true
	if r, err := RunWith(t.Context(), dry, reqs[0], converge.Wanted{}); err != nil || !r.DryRun || !strings.Contains(r.Steps[0].Note, "find 3 masters") {
		t.Errorf("dry run: %+v, %v", r, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := m.run(ctx, reqs[0], ""); !errors.Is(err, context.DeadlineExceeded) && exitcode.Of(err) != exitcode.TimedOut {
		t.Errorf("alone: %v", err)
	}
	m.Name = "no_label"
	if _, err := m.run(t.Context(), reqs[0], ""); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "no_label") {
		t.Errorf("a bad name: %v", err)
	}
	if _, err := os.Stat(config.DiscoveredFile(m.Layout)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the list: %v", err)
	}
}
