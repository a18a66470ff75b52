package converge

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

// installer is a fake systemd whose unit files can be outdated.
type installer struct {
	recorder
	outdated  []string
	installed []string
	files     map[string][]byte
}

func (i *installer) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	return systemd.RenderPlan(p, systemd.Options{Version: 252})
}

func (i *installer) Outdated(want map[string][]byte) ([]string, error) {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(name string) bool { return !slices.Contains(i.outdated, name) }), nil
}

func (i *installer) Install(_ context.Context, want map[string][]byte) error {
	i.installed, i.files = slices.Sorted(maps.Keys(want)), want
	return nil
}

// An API server's new flags may need an etcd member of the same release. If hactl was upgraded, but
// the member not restarted, an upgrade of Kubernetes must restart that first, even if it is
// interrupted in between.
func TestTheMemberRestartsBeforeTheAPIServer(t *testing.T) {
	for _, c := range []struct {
		what      string
		outdated  []string
		journal   []string
		units     []string
		restarted []string
	}{
		{"all are of this release", nil, nil, []string{apiServerUnit}, []string{apiServerUnit}},
		{"hactl was upgraded", []string{etcdUnit, apiServerUnit}, nil, []string{apiServerUnit}, []string{etcdUnit, apiServerUnit}},
		{"the same, interrupted", nil, []string{etcdUnit}, []string{apiServerUnit}, []string{etcdUnit, apiServerUnit}},
		{"both anyway", []string{etcdUnit}, nil, []string{apiServerUnit, etcdUnit}, []string{etcdUnit, apiServerUnit}},
	} {
		l := layout.Layout{Root: t.TempDir()}
		if err := l.MkdirAll(); err != nil {
			t.Fatal(err)
		}
		sd := &installer{outdated: c.outdated}
		r := New(Config{Layout: l, Host: sd, Hactl: "/opt/hactl/bin/hactl", Podmaster: "/opt/hactl/bin/podmaster"})
		r.Cluster = config.Default()
		r.Cluster.Name, r.Cluster.Masters = "prod", []config.Master{{Name: m1, Address: "127.0.9.1"}}
		r.Self = r.Cluster.Masters[0]
		j, _ := open(t, l, journal.CommandBootstrap)
		r.Journal = j
		for _, u := range c.journal {
			if err := j.MustRestart(u, false); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.renderAPIServer(t.Context(), c.units); err != nil {
			t.Fatalf("%s: %v", c.what, err)
		}
		if !slices.Equal(r.order, c.restarted) || !slices.Equal(sd.installed, slices.Sorted(slices.Values(c.restarted))) {
			t.Errorf("%s: restarted %v, installed %v, want %v", c.what, r.order, sd.installed, c.restarted)
		}

		// Nothing changes if the API server could not reach etcd afterwards.
		other := must.Get(net.Listen("tcp", r.Cluster.EtcdLocalAddress(r.Self)))(t)
		sd.installed = nil
		if err := r.renderAPIServer(t.Context(), c.units); exitcode.Of(err) != exitcode.Refused || sd.installed != nil {
			t.Errorf("%s: the port is taken: %v, installed %v", c.what, err, sd.installed)
		}
		_ = other.Close()
		j.Close()
	}
}

func TestAnUpgradeRendersOnlyItsUnitsWithTheEmulation(t *testing.T) {
	l, sd := layout.Layout{Root: t.TempDir()}, &installer{}
	c := config.DefaultV1()
	c.Name, c.Masters = "prod", []config.Master{{Name: m1, Address: "127.0.9.1"}}
	text, err := config.Marshal(c)
	if err = errors.Join(err, l.MkdirAll(), os.WriteFile(l.ConfigFile(), text, 0o600), config.RecordEmulation(l, config.Emulating("v1.36.3"))); err != nil {
		t.Fatal(err)
	}
	r := New(Config{Layout: l, Name: m1, Host: sd, Hactl: "/opt/hactl/bin/hactl", Podmaster: "/opt/hactl/bin/podmaster"})
	r.Journal, _ = open(t, l, journal.CommandBootstrap)
	defer r.Journal.Close()
	want := []string{apiServerUnit, "podmaster@kube-controller-manager.service", "podmaster@kube-scheduler.service"}
	if err := errors.Join(r.Identify(), r.render(t.Context(), want)); err != nil || !slices.Equal(sd.installed, want) || !slices.Equal(r.Journal.Restart, want) {
		t.Fatalf("%v: installed %v, to be restarted %v", err, sd.installed, r.Journal.Restart)
	}
	for name, unit := range sd.files {
		if !bytes.Contains(unit, []byte("--emulated-version=1.36")) {
			t.Errorf("%s:\n%s", name, unit)
		}
	}
}
