//go:build lab

package masters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/testwait"
)

// replacedComesBack switches on m3, which m4 has replaced. It runs no singleton and serves
// no requests, and both it and the others say why. When the master that runs a singleton dies,
// another current master takes over.
func (m *masters) replacedComesBack(t *testing.T) {
	m.powerOn(t, "m3")
	for _, host := range []string{"m3", "m1"} {
		testwait.For(t, host+" to say that m3 is no member", patience, func() error {
			r := m.report(t, host)
			i := slices.IndexFunc(r.Reasons, func(r status.Reason) bool { return r.Code == status.CodeMasterOutside && r.Object == "m3" })
			if i < 0 || !strings.Contains(r.Reasons[i].Hint, "hactl reset, then hactl join") {
				return fmt.Errorf("%s: %+v", r.Verdict, r.Reasons)
			}
			return nil
		})
	}
	testwait.For(t, "m3 to serve nothing", patience, func() error {
		o := m.command(t.Context(), "m3", "systemctl", "is-active", "hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-lb.socket",
			"podmaster@kube-scheduler", "podmaster@kube-controller-manager")
		if strings.Contains(strings.ReplaceAll(o.stdout, "inactive", ""), "activ") {
			return errors.New(o.String())
		}
		return nil
	})

	dead := m.holder(t, config.KubeControllerManager, "m1", "m2", "m4")
	m.powerOff(t, dead)
	left := slices.DeleteFunc([]string{"m1", "m2", "m4"}, func(n string) bool { return n == dead })
	testwait.For(t, "a real master to take over from "+dead, patience, func() error {
		for _, s := range m.report(t, left[0]).Singletons {
			if s.Holder == "m3" || slices.Contains(s.Waiting, "m3") {
				t.Fatalf("m3 is no member, and yet: %+v", s)
			}
			if !slices.Contains(left, s.Holder) {
				return fmt.Errorf("%s is held by %q", s.Name, s.Holder)
			}
		}
		return nil
	})
	m.oneOfEach(t)
	m.must(t, "m3", "reset", "--yes")
}

// holder returns the master, one of names, that runs a singleton.
func (m *masters) holder(t *testing.T, singleton string, names ...string) string {
	t.Helper()
	var holder string
	testwait.For(t, "a holder of "+singleton, patience, func() error {
		for _, s := range m.report(t, names[0]).Singletons {
			if s.Name == singleton && slices.Contains(names, s.Holder) {
				holder = s.Holder
				return nil
			}
		}
		return errors.New("nobody holds it")
	})
	return holder
}
