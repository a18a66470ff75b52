//go:build lab

package masters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/testwait"
)

// Masters return with older images of their disks: one, which is rebuilt; then two, which go on while the
// third is off. That one keeps the writes that they lack, and one command makes them the cluster's again.
func TestOlderDiskImages(t *testing.T) {
	m := shared(t)
	stopped := func(script string, hosts ...string) {
		t.Helper()
		for _, host := range hosts {
			m.command(t.Context(), host, "sh", "-ec", "systemctl stop hactl-agent hactl-etcd; cd /var/lib; "+script).must(t)
		}
	}
	start := func(hosts ...string) {
		t.Helper()
		for _, host := range hosts {
			m.command(t.Context(), host, "systemctl", "start", "--no-block", "hactl-etcd", "hactl-agent").must(t)
		}
	}
	const (
		save = "rm -rf image; mkdir image; cp -a --sparse=always hactl/etcd hactl/etcd-intent.json image"
		back = "rm -rf hactl/etcd; cp -a image/* hactl"
	)
	stopped(save, "m3")
	start("m3")
	m.healthy(t, three...)
	m.create(t, "m1", "one")
	stopped(back, "m3")
	start("m3")
	m.healthy(t, three...)

	stopped(save, "m1", "m2")
	start("m1", "m2")
	m.healthy(t, three...)
	m.create(t, "m3", "only-on-m3")
	stopped("", "m3")
	stopped(back+"; systemctl kill -s KILL kube-apiserver", "m1", "m2")
	start("m1", "m2")
	m.create(t, "m1", "on-old-data")
	start("m3")
	m.awaitReason(t, "m1", "status to say "+status.CodeEtcdDiverged, "on m3: hactl recover --keep m3",
		func(r status.Reason) bool { return r.Code == status.CodeEtcdDiverged })
	m.must(t, "m3", "recover", "--keep", "m3", "--yes")
	m.healthy(t, three...)
	m.allServe(t, []string{"one", "only-on-m3"}, "on-old-data")
}

// create creates a ConfigMap through the front door of host.
func (m *masters) create(t *testing.T, host, name string) {
	t.Helper()
	testwait.For(t, "a write on "+host, patience, func() error {
		if o := m.admin(t, host, "create", "configmap", name); o.code != 0 && !strings.Contains(o.stderr, "already exists") {
			return errors.New(o.String())
		}
		return nil
	})
}

// awaitReason waits until the status on a host has a reason that ok accepts, with that hint.
func (m *masters) awaitReason(t *testing.T, host, what, hint string, ok func(status.Reason) bool) {
	t.Helper()
	testwait.For(t, what, patience, func() error {
		r := m.report(t, host)
		if !slices.ContainsFunc(r.Reasons, func(r status.Reason) bool { return ok(r) && strings.Contains(r.Hint, hint) }) {
			return fmt.Errorf("%s: %+v", r.Verdict, r.Reasons)
		}
		return nil
	})
}

// allServe checks the ConfigMaps in the cache of each API server.
func (m *masters) allServe(t *testing.T, want []string, gone string) {
	t.Helper()
	for _, api := range m.report(t, "m2").APIServers {
		testwait.For(t, "the cache of "+api.Master, patience, func() error {
			o := m.admin(t, "m2", "--server", "https://"+api.Address, "get", "--raw", "/api/v1/namespaces/default/configmaps?resourceVersion=0")
			has := func(name string) bool { return strings.Contains(o.stdout, `"name":"`+name+`"`) }
			if has(gone) || slices.ContainsFunc(want, func(name string) bool { return !has(name) }) {
				return errors.New(o.String())
			}
			return nil
		})
	}
}
