package membership

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
)

// The message distinguishes masters that are not there yet, have another token, or cannot be
// reached.
func TestWhichMastersAreMissingAndWhy(t *testing.T) {
	notYet := rendezvous.Unmet{Address: "10.0.0.2:7947"}
	stranger := rendezvous.Unmet{Address: "10.0.0.3:7947", Stranger: true}
	blocked := rendezvous.Unmet{Address: "10.0.0.4:7947", Blocked: true}
	const firewall = "m1 cannot reach 10.0.0.4:7947/tcp: is the machine off, or is there a firewall?"
	for _, c := range []struct {
		unmet []rendezvous.Unmet
		why   string
		hint  bool
	}{
		{[]rendezvous.Unmet{notYet}, "", false},
		{[]rendezvous.Unmet{notYet, blocked}, firewall, true},
		{[]rendezvous.Unmet{stranger, blocked}, "at 10.0.0.3:7947 a machine responds that has another token, or another cluster name; " + firewall, true},
	} {
		r := candidate(converge.Config{})
		r.Self, r.rendezvous = config.Master{Name: m1}, fakeRendezvous{unmet: c.unmet}
		if why, hint := r.whyMissing(); why != c.why || (hint != "") != c.hint {
			t.Errorf("%+v: %q, hint %q", c.unmet, why, hint)
		}
	}
}

// A machine that has lost its disk can be back before the others have noticed that it was gone.
func TestAReplacedMachineIsNoSecondOne(t *testing.T) {
	for _, c := range []struct {
		what    string
		mayPass bool
		lasts   time.Duration
		refused bool
	}{
		{"it is forgotten", true, 20 * time.Second, false},
		{"it stays", true, time.Hour, true},
		{"another one has another address", false, time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, end := candidate(converge.Config{Progress: io.Discard}), time.Now().Add(c.lasts)
			r.rendezvous = fakeRendezvous{conflict: rendezvous.Conflict{Transient: c.mayPass}, conflictEnds: end}
			if _, _, err := r.participants(t.Context()); (err != nil) != c.refused || time.Now().Before(end) != c.refused {
				t.Errorf("%s: %v, %v before it had passed", c.what, err, time.Until(end))
			}
		})
	}
}

// The deadline also ends the rendezvous, and select takes either.
func TestATimeoutAtTheRendezvousIsATimeout(t *testing.T) {
	c := candidate(converge.Config{})
	c.rendezvousEnded = make(chan error, 1)
	c.rendezvousEnded <- nil
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for range 50 {
		if err := c.awaitChange(ctx, nil, "m3 not here yet", ""); exitcode.Of(err) != exitcode.TimedOut || !strings.Contains(err.Error(), "m3 not here yet") {
			t.Fatal(err)
		}
	}
}

// During a CA rotation, masters of one cluster may have different CAs. But two clusters must
// never count as one.
func TestWhoseCAsMayDiffer(t *testing.T) {
	r := candidate(converge.Config{})
	r.Cluster, r.Self = withSpare(), config.Master{Name: m3}
	r.SetPhase(rendezvous.Fresh)
	member := func(name, cluster, ca string) rendezvous.Seen {
		return rendezvous.Seen{Alive: true, Card: rendezvous.Card{Name: name, Phase: rendezvous.Member, Config: rendezvous.HashConfig(nil), Cluster: cluster, CA: ca}}
	}
	for _, c := range []struct {
		what string
		seen []rendezvous.Seen
		want Do
	}{
		{"one cluster", []rendezvous.Seen{member(m1, "c1", "old"), member(m2, "c1", "new")}, FetchSecrets},
		{"two", []rendezvous.Seen{member(m1, "c1", "a"), member(m2, "c2", "b")}, Refuse},
		{"nobody says which", []rendezvous.Seen{member(m1, "", "a"), member(m2, "", "b")}, Refuse},
	} {
		if n := Decide(r.situation(c.seen)); n.Do != c.want {
			t.Errorf("%s: %s (%s), want %s", c.what, n.Do, n.Why, c.want)
		}
	}
}

func TestANewMasterEmulatesWhatTheMembersDo(t *testing.T) {
	const old = "v1.36.3"
	card := func(phase rendezvous.Phase, emulates string) rendezvous.Seen {
		return rendezvous.Seen{Card: rendezvous.Card{Phase: phase, Emulates: emulates}, Alive: true}
	}
	for name, c := range map[string]struct {
		next      Next
		seen      []rendezvous.Seen
		had, want string
	}{
		"they await the second step": {Next{Do: FetchSecrets}, []rendezvous.Seen{card(rendezvous.Member, old), card(rendezvous.Member, "")}, "", old},
		"they have taken it since":   {Next{Do: Join}, []rendezvous.Seen{card(rendezvous.Member, ""), card(rendezvous.Fresh, old)}, old, ""},
		"a new cluster":              {Next{Do: MakeSecrets}, nil, old, ""},
		"a restore in place":         {Next{Do: Create}, nil, old, old},
	} {
		l := layout.Layout{Root: t.TempDir()}
		r := candidate(converge.Config{Layout: l})
		r.Cluster = config.DefaultV1()
		r.Cluster.Kubernetes.Emulation = config.Emulating(c.had)
		err := errors.Join(config.RecordEmulation(l, config.Emulating(c.had)), r.adoptEmulation(t.Context(), c.next, c.seen))
		if want := config.Emulating(c.want); err != nil || config.ReadEmulation(l) != want || r.Cluster.Kubernetes.Emulation != want {
			t.Errorf("%s: %v, %+v", name, err, config.ReadEmulation(l))
		}
	}
}

func TestCompanionsRunTheSameCommand(t *testing.T) {
	r := candidate(converge.Config{})
	if got := r.Companions(); got != nil {
		t.Errorf("without a rendezvous: %v", got)
	}
	r.Self.Name = m1
	r.rendezvous = fakeRendezvous{seen: []rendezvous.Seen{{Card: rendezvous.Card{Name: m1}}, {Card: rendezvous.Card{Name: m2}}, {Card: rendezvous.Card{Name: m3, Serving: true}}}}
	if got := r.Companions(); !slices.Equal(got, []string{m2}) {
		t.Errorf("%v, want m2", got)
	}
}
