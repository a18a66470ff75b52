package converge

import (
	"bytes"
	"errors"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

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
		sd := &fakeHost{outdated: c.outdated}
		r := duringBootstrap(t, sd, 1)
		r.Journal.Restart = c.journal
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
	}
}

func TestAnUpgradeRendersOnlyItsUnitsWithTheEmulation(t *testing.T) {
	sd, c := &fakeHost{}, config.DefaultV1()
	r := duringBootstrap(t, sd, 1)
	r.Name, c.Name, c.Masters = m1, "prod", r.Cluster.Masters
	text, err := config.Marshal(c)
	must.Do(t, errors.Join(err, os.WriteFile(r.File, text, 0o600), config.RecordEmulation(r.Layout, config.Emulating("v1.36.3"))))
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
