package hostcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
)

// Hosts is what a Fixture needs of a cluster.
type Hosts interface {
	Save(ctx context.Context) (*hosts.Snapshot, error)
	Down(ctx context.Context) error
	Diagnosis(ctx context.Context) string
}

// Fixture declares a cluster that several tests need. Their package's TestMain calls Main.
type Fixture[C Hosts] struct {
	Boot   func(t *testing.T, disks string) C // boots the hosts, with that hosts.Config.Disks
	Create func(C, *testing.T)                // makes new hosts a cluster
	Await  func(C, *testing.T)                // waits until it is healthy

	snapshot *hosts.Snapshot
}

// shared is the cluster that the last test has left running. Up ends it, so only one lab runs at a time.
var shared struct {
	fixture any
	cluster Hosts
}

var snapshots []*hosts.Snapshot

// Share returns the cluster for a test that leaves it healthy and configured as it was. The next test gets
// the same one, with its history, unless this one fails.
func (f *Fixture[C]) Share(t *testing.T) C {
	t.Helper()
	running := shared.fixture == f
	if !running {
		shared.cluster = f.Boot(t, f.snapshot.Disks())
		shared.fixture = f
	}
	c := shared.cluster.(C)
	t.Cleanup(func() {
		if t.Failed() {
			shared.fixture = nil
			End(t, c)
		}
	})
	if !running && f.snapshot == nil {
		f.Create(c, t)
	}
	f.Await(c, t)
	return c
}

// Take is Share for the last test of a row, which may leave the cluster in any state.
func (f *Fixture[C]) Take(t *testing.T) C {
	t.Helper()
	t.Cleanup(func() {
		if err := endShared(); err != nil {
			t.Error(err)
		}
	})
	return f.Share(t)
}

// Copy returns the cluster from a snapshot, for a test that may leave it in any state.
func (f *Fixture[C]) Copy(t *testing.T) C {
	t.Helper()
	if f.snapshot == nil {
		f.save(t)
	}
	c := f.Boot(t, f.snapshot.Disks())
	t.Cleanup(func() { End(t, c) })
	f.Await(c, t)
	return c
}

func (f *Fixture[C]) save(t *testing.T) {
	t.Helper()
	c := f.Boot(t, "")
	defer End(t, c)
	f.Create(c, t)
	f.Await(c, t)
	s := must.Get(c.Save(t.Context()))(t)
	f.snapshot, snapshots = s, append(snapshots, s)
}

// End ends a test's cluster. If the test has failed, it logs the diagnosis first.
func End(t *testing.T, c Hosts) {
	ctx := context.WithoutCancel(t.Context())
	if t.Failed() {
		t.Log(c.Diagnosis(ctx))
	}
	if err := c.Down(ctx); err != nil {
		t.Error(err)
	}
}

func endShared() error {
	if shared.fixture == nil {
		return nil
	}
	shared.fixture = nil
	return shared.cluster.Down(context.Background())
}

// Main runs a package's tests one at a time, those that call t.Parallel last, and removes what its fixtures have left.
func Main(m *testing.M) {
	os.Args = append(os.Args, "-test.parallel=1")
	code := m.Run()
	err := endShared()
	for _, s := range snapshots {
		err = errors.Join(err, s.Remove(context.Background()))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}
