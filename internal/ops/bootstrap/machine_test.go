package bootstrap

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
)

func TestMain(m *testing.M) {
	parallel.AtLeast(5)
	m.Run()
}

type machine struct{ *hosttest.Machine }

// newMachines returns n empty machines with the same configuration and token.
func newMachines(t *testing.T, n int) (all []*machine) {
	token := pki.NewToken(time.Now().Add(time.Hour))
	for i, m := range hosttest.NewMachines(t, n) {
		all = append(all, &machine{m})
		all[i].write(m.Layout.TokenFile(), token)
	}
	return all
}

const m1, m2, m3 = "m1", "m2", "m3"

func (m *machine) write(file, text string) {
	must.Do(m.T, atomicfile.MkdirWrite(file, []byte(text), 0o600, 0o700))
}

func (m *machine) configure(c *config.Cluster) {
	m.write(m.Layout.ConfigFile(), string(must.Get(config.Marshal(c))(m.T)))
}

// interrupt runs a command until it writes this journal entry; empty: to the end.
func (m *machine) interrupt(ctx context.Context, command func(context.Context, converge.Config) (*converge.Result, error), until string) (result *converge.Result, err error) {
	err = hosttest.Interrupt(until, func(hook func(step, state string)) (err error) {
		result, err = command(ctx, m.Config(hook))
		return err
	})
	return result, err
}

// run is interrupt for bootstrap and join.
func (m *machine) run(ctx context.Context, req membership.Request, until string) (*converge.Result, error) {
	return m.interrupt(ctx, func(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
		return RunWith(ctx, cfg, req, converge.Wanted{})
	}, until)
}

// says expects that bootstrap or join prints the words, and cancels it then.
func (m *machine) says(ctx context.Context, req membership.Request, words string) {
	m.T.Helper()
	cfg := m.Config(nil)
	ctx, cfg.Progress = hosttest.CancelAt(ctx, words)
	if _, err := RunWith(ctx, cfg, req, converge.Wanted{}); err == nil || !errors.Is(ctx.Err(), context.Canceled) {
		m.T.Fatalf("%s did not say %q: %v", m.Name, words, err)
	}
}

// hasVoters expects that the machine's cluster consists of these healthy voters.
func (m *machine) hasVoters(want ...string) {
	m.T.Helper()
	r := converge.New(m.Config(nil))
	r.Cluster = m.Cluster
	members := etcdadmin.WithoutUnlisted(must.Get(must.Get(r.Admin())(m.T).Members(m.T.Context()))(m.T))
	if len(members) != len(want) || slices.ContainsFunc(members, func(s etcdadmin.MemberStatus) bool {
		return !s.Healthy() || s.Role == etcdadmin.Learner || !slices.Contains(want, s.Name)
	}) {
		m.T.Fatalf("want the voters %v: %+v", want, members)
	}
}
