package membership

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

func candidate(cfg converge.Config) *Candidate { return New(cfg, Request{}, converge.Wanted{}) }

func testCluster() *config.Cluster {
	c := config.Default()
	c.Name = "guards"
	c.Masters = []config.Master{{Name: m1, Address: "127.0.0.1"}, {Name: m2, Address: "127.93.0.2"}}
	return c
}

// An excluded master that answers may itself be the existing cluster.
func TestAnExcludedMasterThatAnswersPreventsANewCluster(t *testing.T) {
	c := testCluster()
	r := candidate(converge.Config{})
	r.Cluster, r.Without = c, []string{m2}
	for _, n := range []Next{{Do: MakeSecrets}, {Do: Create}} {
		if err := r.checkExcluded(t.Context(), n); err != nil {
			t.Errorf("%s, and nobody there: %v", n.Do, err)
		}
	}
	l := must.Get(net.Listen("tcp", "127.93.0.2:2380"))(t)
	defer l.Close()
	for _, n := range []Next{{Do: MakeSecrets}, {Do: Create}} {
		if err := r.checkExcluded(t.Context(), n); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "m2") {
			t.Errorf("%s beside a running m2: %v", n.Do, err)
		}
	}
	if err := r.checkExcluded(t.Context(), Next{Do: Join}); err != nil {
		t.Errorf("it may join the cluster: %v", err)
	}
}

// fakeRendezvous has these machines, and this conflict until it ends.
type fakeRendezvous struct {
	Rendezvous
	seen         []rendezvous.Seen
	unmet        []rendezvous.Unmet
	conflict     rendezvous.Conflict
	conflictEnds time.Time
}

func (f fakeRendezvous) Cards() ([]rendezvous.Seen, <-chan struct{}) { return f.seen, nil }
func (f fakeRendezvous) Unmet() []rendezvous.Unmet                   { return f.unmet }

func (f fakeRendezvous) Conflicts() error {
	if time.Now().Before(f.conflictEnds) {
		return errors.Join(rendezvous.Conflict{Transient: true}, f.conflict)
	}
	return nil
}

func TestSecretsAreOnlySharedWhileTheClusterIsCreated(t *testing.T) {
	c := testCluster()
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	must.Get(master.EnsureSecrets(l, c))(t)
	seen := func(p rendezvous.Phase) fakeRendezvous {
		return fakeRendezvous{seen: []rendezvous.Seen{{Card: rendezvous.Card{Name: m2, Phase: p}}}}
	}
	good, old := pki.NewToken(time.Now().Add(time.Hour)), pki.NewToken(time.Now().Add(-time.Second))
	for _, x := range []struct {
		what  string
		token string
		at    Rendezvous
		given bool
	}{
		{"while the cluster is created", good, seen(rendezvous.Fresh), true},
		{"the token has expired", old, seen(rendezvous.Fresh), false},
		{"there is a cluster, whose agents know the good token", good, seen(rendezvous.Member), false},
	} {
		r := candidate(converge.Config{Layout: l})
		r.Cluster, r.rendezvous = c, x.at
		s, err := r.handOut(x.token)
		if (len(s) > 0) != x.given {
			t.Errorf("%s: %d files, %v", x.what, len(s), err)
		}
	}
}
