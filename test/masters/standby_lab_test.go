//go:build lab

package masters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/testwait"
)

// Warm schedulers work in their units' sandbox, and one takes over when the holder loses its power.
func TestWarmSchedulersOnSystemdHosts(t *testing.T) {
	m := up(t, 3, controlPlaneOnly)
	all := []string{"m1", "m2", "m3"}
	for _, n := range all {
		m.write(t, n, "/etc/hactl/cluster.yaml", m.configText(t, all...)+"kubernetes: {schedulerStandby: warm}\n", 0o644)
	}
	m.bootstrap(t, all)
	says := func(host, want, script string) {
		t.Helper()
		testwait.For(t, fmt.Sprintf("%q on %s", want, host), patience, func() error {
			if o := m.command(t.Context(), host, "sh", "-c", script); !strings.Contains(o.stdout+o.stderr, want) {
				return errors.New(o.String())
			}
			return nil
		})
	}
	for _, n := range all { // it says so once its caches are full
		says(n, "podmaster_standby", "journalctl -u podmaster@kube-scheduler; cat /var/log/hactl/podmaster@kube-scheduler.log")
	}
	const admin = kubectl + " --kubeconfig /etc/kubernetes/admin.conf "
	says("m1", "node/only", `echo '{"apiVersion":"v1","kind":"Node","metadata":{"name":"only"},"status":{"capacity":{"pods":"9"}}}' | `+admin+"apply -f -")
	binds := func(host, pod string) {
		t.Helper()
		says(host, "on only", admin+"run "+pod+` --image none --overrides '{"spec":{"tolerations":[{"operator":"Exists"}]}}'; `+
			admin+"get pod "+pod+" -o 'jsonpath=on {.spec.nodeName}'")
	}
	binds("m1", "before")

	holder := ""
	testwait.For(t, "the scheduler's holder", patience, func() error {
		r, err := m.Report(t.Context(), "m1")
		if err != nil {
			return err
		}
		for _, s := range r.Singletons {
			if s.Name == config.KubeScheduler && s.Holder != "" {
				holder = s.Holder
				return nil
			}
		}
		return errors.New("there is none")
	})
	m.powerOff(t, holder)
	binds(all[(slices.Index(all, holder)+1)%len(all)], "after")
}
