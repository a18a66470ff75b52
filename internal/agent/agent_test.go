package agent

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// newAgent returns the agent of a single master, or of its spare, that has only the shared keys.
func newAgent(t *testing.T, isSpare bool) *Agent {
	t.Helper()
	l, c := layout.Layout{Root: t.TempDir()}, config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: etcdtest.Address(t)}}
	if isSpare {
		c.Masters = append(c.Masters, config.Master{Name: "m2", Address: etcdtest.Address(t), Spare: true})
	}
	must.Get(master.EnsureSecrets(l, c))(t)
	a := must.Get(New(Config{Cluster: c, Name: c.Masters[len(c.Masters)-1].Name, Layout: l}))(t)
	t.Cleanup(func() { _ = a.Etcd.Close() })
	return a
}

// An agent issues missing certificates before it needs them.
func TestAnAgentMakesItsOwnCertificates(t *testing.T) {
	if _, err := os.Stat(filepath.Join(newAgent(t, false).Layout.PKI(), "apiserver.crt")); err != nil {
		t.Error(err)
	}
}

// Masters and spares run the watchdog, no part but gossip can take it down, and the status has all
// its inputs.
func TestWiring(t *testing.T) {
	withNotices := regexp.MustCompile("^(rotate-.*|start-upgrade|etcd-upkeep|telemetry)$")
	withMetrics := regexp.MustCompile("^(standby|check-services|volumes)$")
	for _, isSpare := range []bool{false, true} {
		a, names := newAgent(t, isSpare), map[string]bool{}
		for _, p := range a.parts {
			if names[p.Name] || p.Essential != (p.Name == "gossip") {
				t.Errorf("%s: listed before: %v, essential: %v", p.Name, names[p.Name], p.Essential)
			}
			names[p.Name] = true
			_, notices := p.Runner.(noticer)
			_, metrics := p.Runner.(instrumented)
			if notices != withNotices.MatchString(p.Name) || metrics != withMetrics.MatchString(p.Name) {
				t.Errorf("%s: notices: %v, metrics: %v", p.Name, notices, metrics)
			}
		}
		if !names["watchdog"] || names["standby"] != isSpare || names["rebuild-member"] == isSpare {
			t.Errorf("spare: %v; parts: %v", isSpare, names)
		}
		if n, err := a.status(t.Context()); err != nil || n.Watchdog == nil || (n.OwnEtcd.Spare != nil) != isSpare {
			t.Errorf("spare: %v; status: %+v, %v", isSpare, n, err)
		}
	}
}

func TestATakenPortEndsTheAgent(t *testing.T) {
	a := newAgent(t, false)
	other := must.Get(net.Listen("tcp", a.Cluster.AgentAddress(a.Self)))(t)
	defer other.Close()
	if err := a.Run(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("Run = %v", err)
	}
}
