package converge

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/test/must"
)

func withKubelet(c *config.Cluster) {
	c.Supervisor, c.MastersAsNodes = config.SupervisorKubelet, config.MastersTainted
}

func TestOnlyKubernetesRunsInPods(t *testing.T) {
	own := func(c *config.Cluster) {
		c.Singletons = append(c.Singletons, config.Singleton{Name: "own", TTL: config.DefaultTTL, Command: []string{"/usr/bin/own"}})
	}
	plain, pods := render(t, own), render(t, func(c *config.Cluster) { own(c); withKubelet(c) })
	for name, text := range pods {
		if !strings.Contains(name, "kube-") {
			if text != plain[name] {
				t.Errorf("%s would be restarted:\n%s", name, text)
			}
			continue
		}
		for _, want := range []string{"podmaster __pod --name kube-", " -- /opt/hactl/kube/kube-", "-/etc/kubernetes/manifests", "-/etc/kubernetes/admin.conf"} {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q:\n%s", name, want, text)
			}
		}
		if strings.Contains(text, "PODMASTER_SUSPEND") {
			t.Errorf("%s would suspend the wrapper, while its pod works on", name)
		}
	}
}

// withAPIServer is a host on which the API server's unit file is installed.
type withAPIServer struct {
	units.Host
	text    string
	kubelet string // its state
}

func (h withAPIServer) Installed(string) ([]byte, error) { return []byte(h.text), nil }

func (h withAPIServer) State(context.Context, string) (units.State, error) {
	return units.State{Active: cmp.Or(h.kubelet, units.Active)}, nil
}

func TestAKilledTrialLeavesNoPod(t *testing.T) {
	c := New(Config{Layout: layout.Layout{Root: t.TempDir()}})
	file := filepath.Join(staticpod.Manifests(c.Layout), "hactl-"+trialPod+".json")
	must.Do(t, errors.Join(atomicfile.MkdirWrite(file, nil, 0o600, 0o700), c.sweepPods()))
	if _, err := os.Stat(file); err == nil {
		t.Error("its manifest stays")
	}
}

func TestAMasterOnlyUsesAKubeletThatWorks(t *testing.T) {
	plain, pods := render(t, nil)[apiServerUnit], render(t, withKubelet)[apiServerUnit]
	for what, c := range map[string]struct {
		installed, kubelet   string
		node                 Node
		repair, tried, wants bool
	}{
		"a new master":           {},
		"before the trial":       {installed: plain},
		"after the trial":        {installed: plain, tried: true, wants: true},
		"an upgrade":             {installed: pods, wants: true},
		"a bootstrap":            {installed: pods, node: struct{ Node }{}, wants: true},
		"without a kubelet":      {installed: pods, node: struct{ Node }{}, kubelet: units.Inactive},
		"a kubelet that crashes": {installed: pods, node: struct{ Node }{}, kubelet: units.Activating},
		"an upgrade meanwhile":   {installed: pods, kubelet: units.Activating, wants: true},
		"a repair":               {installed: pods, repair: true},
		"a repair's last step":   {installed: plain, repair: true, tried: true, wants: true},
	} {
		r := New(Config{Host: withAPIServer{text: c.installed, kubelet: c.kubelet}, Node: c.node})
		r.Wanted.NodeOptional = c.repair
		r.Cluster, r.trialPodRan = config.Default(), c.tried
		withKubelet(r.Cluster)
		if got, err := r.supervised(t.Context()); err != nil || got.StaticPods() != c.wants || !r.Cluster.StaticPods() {
			t.Errorf("%s: %s, %v", what, got.Supervisor, err)
		}
	}
}

func TestAFailedTrialChangesNoUnit(t *testing.T) {
	r := New(Config{Layout: layout.Layout{Root: t.TempDir()}, Host: withAPIServer{}}) // which cannot install any
	r.Cluster = config.Default()
	r.Cluster.Masters = []config.Master{{Name: m1}}
	withKubelet(r.Cluster)
	r.master, _ = master.New(r.Cluster, m1, r.Layout, master.Binaries{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.moveIntoPods(ctx); err == nil || !strings.Contains(err.Error(), "still run under systemd") {
		t.Error(err)
	}
}
