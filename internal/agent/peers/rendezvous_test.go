package peers

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/meshtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const patience = 2 * time.Minute

// rendezvousCluster consists of m1 and m2, which run the agent's rendezvous, and m3, which will
// join.
type rendezvousCluster struct {
	*testing.T
	etcd    *etcdtest.Cluster
	config  *config.Cluster
	secrets rendezvous.Secrets
	hosts   []*Rendezvous
	layouts []layout.Layout
	logs    []*testwait.Log
	orders  *token.Store
	ahead   atomic.Int64 // how many nanoseconds the masters' clocks are ahead
}

func newRendezvousCluster(t *testing.T, text string) *rendezvousCluster {
	t.Helper()
	mc := &rendezvousCluster{T: t, etcd: etcdtest.Start(t, 1, etcdtest.Options{}), config: config.Default()}
	mc.config.Name = "prod"
	for i := range 3 {
		a := netip.MustParseAddrPort(meshtest.FreeAddress(t, 7947)).Addr().String()
		mc.config.Masters = append(mc.config.Masters, config.Master{Name: fmt.Sprintf("m%d", i+1), Address: a})
	}
	for i := range 2 {
		mc.addMaster(i, text)
	}
	return mc
}

func (mc *rendezvousCluster) addMaster(i int, text string) {
	mc.Helper()
	l := layout.Layout{Root: mc.TempDir()}
	must.Do(mc.T, l.MkdirAll())
	writeConfig(mc.T, l, mc.config)
	if i == 0 {
		mc.secrets = must.Get(master.EnsureSecrets(l, mc.config))(mc.T)
	} else {
		must.Do(mc.T, master.WriteSecrets(l, mc.config, mc.secrets))
	}
	if text != "" {
		must.Do(mc.T, os.WriteFile(l.TokenFile(), []byte(text+"\n"), 0o600))
	}
	store := must.Get(pki.New(pki.Config{Dir: l.PKI()}))(mc.T)
	key := must.Get(store.ReadGossipKey())(mc.T)
	log := &testwait.Log{}
	m := &Rendezvous{
		Env: part.Env{Layout: l, Cluster: mc.config, Self: mc.config.Masters[i], Registerer: prometheus.NewRegistry(), Logger: slog.New(slog.NewTextHandler(log, nil))},
		Now: func() time.Time { return time.Now().Add(time.Duration(mc.ahead.Load())) },
	}
	m.Machine = must.Get(rendezvous.MachineID(l))(mc.T)
	m.Tokens = must.Get(token.New(mc.etcd.Client(), key, mc.config.Name))(mc.T)
	mc.orders = m.Tokens
	mc.hosts, mc.layouts, mc.logs = append(mc.hosts, m), append(mc.layouts, l), append(mc.logs, log)
	must.Run(mc.T, m.Run)
}

func writeConfig(t *testing.T, l layout.Layout, c *config.Cluster) {
	t.Helper()
	text := must.Get(config.Marshal(c))(t)
	must.Do(t, os.WriteFile(l.ConfigFile(), text, 0o644))
}

// newcomer starts m3's rendezvous with a token, and returns a function that stops it.
func (mc *rendezvousCluster) newcomer(text string) (*rendezvous.Node, func()) {
	mc.Helper()
	key := must.Get(rendezvous.Key(text, mc.config.Name))(mc.T)
	self := mc.config.Masters[2]
	canonical := must.Get(config.Marshal(mc.config))(mc.T)
	c := rendezvous.Config{
		Name: self.Name, Cluster: mc.config.Name, Bind: mc.config.RendezvousAddress(self), Key: key,
		Card: func() rendezvous.Card {
			return rendezvous.Card{Name: self.Name, Address: self.Address, Machine: "new", Config: rendezvous.HashConfig(canonical), Phase: rendezvous.Fresh}
		},
		Config:  func() ([]byte, error) { return canonical, nil },
		Secrets: func() (rendezvous.Secrets, error) { return nil, nil },
	}
	for _, m := range mc.config.Masters {
		c.Seeds = append(c.Seeds, mc.config.RendezvousAddress(m))
	}
	node := must.Get(rendezvous.New(c))(mc.T)
	return node, must.Run(mc.T, node.Run)
}

// waitSecrets waits until a new machine gets the secrets from every master.
func (mc *rendezvousCluster) waitSecrets(node *rendezvous.Node) {
	mc.Helper()
	for _, from := range []string{"m1", "m2"} {
		testwait.For(mc.T, "the secrets of "+from, patience, func() error {
			s, err := node.SecretsOf(mc.Context(), from)
			if err == nil && !reflect.DeepEqual(s, mc.secrets) {
				mc.Fatal("they are not the cluster's")
			}
			return err
		})
	}
}

// waitShut waits until a new machine with an invalid token knows either that somebody is there
// who ignores it, or that nobody is.
func (mc *rendezvousCluster) waitShut(node *rendezvous.Node) {
	mc.Helper()
	testwait.For(mc.T, "the rendezvous to shut", patience, func() error {
		cards, _ := node.Cards()
		for _, c := range cards {
			if c.Alive {
				return fmt.Errorf("%s is still met", c.Name)
			}
		}
		if un := node.Unmet(); len(un) != 2 {
			return fmt.Errorf("unmet: %+v", un)
		}
		return nil
	})
}

func (mc *rendezvousCluster) waitFiles(want string) {
	mc.Helper()
	for _, l := range mc.layouts {
		testwait.For(mc.T, "the token file "+l.TokenFile(), patience, func() error {
			text, err := os.ReadFile(l.TokenFile())
			if err == nil && strings.TrimSpace(string(text)) != want {
				err = errors.New("it holds another")
			}
			return err
		})
	}
}

// waitStatus waits until every agent reports that its rendezvous is open, or why not.
func (mc *rendezvousCluster) waitStatus(open bool, why string) {
	mc.Helper()
	for i, m := range mc.hosts {
		testwait.For(mc.T, fmt.Sprintf("the status of m%d's rendezvous", i+1), patience, func() error {
			if s := m.Report(); s == nil || s.Open != open || (s.Why == "") != open || !strings.Contains(s.Why, why) {
				return fmt.Errorf("it is %+v, want open = %v, %q", s, open, why)
			}
			return nil
		})
	}
}

func (mc *rendezvousCluster) order(text string) {
	mc.Helper()
	must.Do(mc.T, mc.orders.Put(mc.Context(), token.Spec{Token: text, At: time.Now(), By: "m1"}))
}

// admitted returns a cluster with a token, and m3 once that has got the secrets with it.
func admitted(t *testing.T, text string) (*rendezvousCluster, *rendezvous.Node) {
	t.Helper()
	mc := newRendezvousCluster(t, text)
	node, _ := mc.newcomer(text)
	mc.waitSecrets(node)
	return mc, node
}

func TestANewMachineFindsTheAgents(t *testing.T) {
	t.Parallel()
	text := pki.NewToken(time.Now().Add(time.Hour))
	mc, node := admitted(t, text)
	cards, _ := node.Cards()
	for _, c := range cards {
		if !c.Serving || c.Phase != rendezvous.Member {
			t.Errorf("the card of %s: %+v", c.Name, c.Card)
		}
	}
	// The configuration is the current content of the file.
	changed := *mc.config
	changed.Kubernetes.Version = "v1.35.4"
	writeConfig(t, mc.layouts[0], &changed)
	got, err := node.ConfigOf(t.Context(), "m1")
	if want, _ := config.Marshal(&changed); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the configuration is %q, %v", got, err)
	}
	if _, err := node.SecretsOf(t.Context(), "m1"); !errors.Is(err, rendezvous.ErrRefused) {
		t.Errorf("with another configuration: %v, want ErrRefused", err)
	}
}

func TestARotatedTokenIsInvalid(t *testing.T) {
	t.Parallel()
	old := pki.NewToken(time.Now().Add(time.Hour))
	mc := newRendezvousCluster(t, old)
	node, stop := mc.newcomer(old)
	mc.waitSecrets(node)

	// Although this master has not noticed yet, etcd knows.
	fresh := pki.NewToken(time.Now().Add(time.Hour))
	mc.order(fresh)
	if s, err := mc.hosts[0].secrets(t.Context(), old); !errors.Is(err, token.ErrInvalid) || s != nil {
		t.Errorf("the secrets for the old token: %d files, %v", len(s), err)
	}
	mc.waitFiles(fresh)
	for _, l := range mc.layouts {
		if fi, err := os.Stat(l.TokenFile()); err != nil || fi.Mode().Perm() != 0o600 {
			t.Errorf("the token file: %v, %v", fi, err)
		}
	}
	mc.waitShut(node)
	stop()

	node, stop = mc.newcomer(fresh)
	mc.waitSecrets(node)

	mc.order("")
	mc.waitFiles("")
	mc.waitShut(node)
	stop()

	// If somebody puts the old file back, the rendezvous does not open again.
	must.Do(t, os.WriteFile(mc.layouts[0].TokenFile(), []byte(fresh+"\n"), 0o600))
	mc.waitFiles("")

	mc.order(old) // the token in etcd is valid, whatever was there before
	mc.waitFiles(old)
	node, _ = mc.newcomer(old)
	mc.waitSecrets(node)
	for i, log := range mc.logs {
		if strings.Contains(log.String(), "hactl1.") || strings.Contains(log.String(), old[8:20]) {
			t.Errorf("the log of m%d shows a token:\n%s", i+1, log)
		}
	}
}

func TestNoMasterJoinsBeforeAnAdoptionIsCommitted(t *testing.T) {
	t.Parallel()
	text := pki.NewToken(time.Now().Add(time.Hour))
	mc, _ := admitted(t, text)
	l := mc.layouts[0]
	must.Do(t, errors.Join(os.MkdirAll(l.ConfigDropIns(), 0o755), os.WriteFile(l.AdoptionDropIn(), []byte("{}"), 0o644)))
	if s, err := mc.hosts[0].secrets(t.Context(), text); s != nil || !strings.Contains(fmt.Sprint(err), "adopt commit") {
		t.Errorf("the secrets: %d files, %v", len(s), err)
	}
}

func TestAnExpiredTokenClosesTheRendezvous(t *testing.T) {
	t.Parallel()
	text := pki.NewToken(time.Now().Add(time.Hour))
	mc, node := admitted(t, text)
	mc.waitStatus(true, "")
	mc.ahead.Store(int64(time.Hour))
	if s, err := mc.hosts[0].secrets(t.Context(), text); !errors.Is(err, pki.ErrTokenExpired) || s != nil {
		t.Errorf("the secrets for an expired token: %d files, %v", len(s), err)
	}
	mc.waitShut(node)
	mc.waitStatus(false, "expired")
	for i, log := range mc.logs {
		testwait.For(t, fmt.Sprintf("m%d to say why", i+1), patience, func() error {
			if n := strings.Count(log.String(), "the token expired"); n != 1 {
				return fmt.Errorf("said %d times:\n%s", n, log)
			}
			return nil
		})
	}
}

func TestAMasterWithoutATokenWaitsForOne(t *testing.T) {
	t.Parallel()
	mc := newRendezvousCluster(t, "")
	text := pki.NewToken(time.Time{})
	node, _ := mc.newcomer(text)
	for i, log := range mc.logs {
		testwait.For(t, fmt.Sprintf("m%d to say that it has no token", i+1), patience, func() error {
			if !strings.Contains(log.String(), "the rendezvous is closed") {
				return errors.New(log.String())
			}
			return nil
		})
	}
	for _, l := range mc.layouts {
		must.Do(t, os.WriteFile(l.TokenFile(), []byte(text+"\n"), 0o600))
	}
	mc.waitSecrets(node)
}

// Without etcd, machines can still meet a master and read its configuration. But it cannot know
// whether the token was rotated.
func TestWithoutEtcdNoSecrets(t *testing.T) {
	t.Parallel()
	text := pki.NewToken(time.Time{})
	mc, node := admitted(t, text)
	mc.etcd.Members[0].Stop()
	if _, err := node.ConfigOf(t.Context(), "m1"); err != nil {
		t.Error(err)
	}
	s, err := node.SecretsOf(t.Context(), "m1")
	if err == nil || s != nil || !strings.Contains(err.Error(), "only etcd knows") {
		t.Errorf("%d files, %v", len(s), err)
	}
	mc.etcd.Members[0].Restart()
	mc.waitSecrets(node)
}

// Two clusters with the same name that were created separately are reported once, not every two
// seconds.
func TestForeignMachinesAreReportedOnce(t *testing.T) {
	var told []event.Event
	m := &Rendezvous{Env: part.Env{Logger: logging.Discard(), Record: func(e event.Event) { told = append(told, e) }}}
	seen := func(name, ca string, here bool) rendezvous.Seen {
		return rendezvous.Seen{Card: rendezvous.Card{Name: name, Address: "10.0.0.9", CA: ca}, Alive: here}
	}
	for _, c := range []struct {
		seen []rendezvous.Seen
		told int
	}{
		{[]rendezvous.Seen{seen("m2", "ours", true), seen("m3", "", true), seen("m4", "other", false)}, 0},
		{[]rendezvous.Seen{seen("m2", "ours", true), seen("m4", "other", true)}, 1},
		{[]rendezvous.Seen{seen("m4", "other", true), seen("m2", "ours", true)}, 1},
		{nil, 1}, // they left
		{[]rendezvous.Seen{seen("m4", "other", true)}, 2},
	} {
		m.reportForeign(c.seen, rendezvous.Card{CA: "ours", Cluster: "c1"})
		if len(told) != c.told {
			t.Fatalf("after %+v: told %d times, want %d", c.seen, len(told), c.told)
		}
	}
	if !strings.Contains(told[0].Reason, "m4 at 10.0.0.9") {
		t.Errorf("told %+v", told[0])
	}
}
