//go:build lab

package masters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/testwait"
)

// Warm schedulers work in their units' sandbox, and one takes over when the holder loses its power.
func TestWarmSchedulersOnSystemdHosts(t *testing.T) {
	m := shared(t)
	says := func(host, want, script string) {
		t.Helper()
		testwait.For(t, fmt.Sprintf("%q on %s", want, host), patience, func() error {
			if o := m.command(t.Context(), host, "sh", "-c", script); !strings.Contains(o.stdout+o.stderr, want) {
				return errors.New(o.String())
			}
			return nil
		})
	}
	for _, n := range three { // it says so once its caches are full
		says(n, "podmaster_standby", "journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID podmaster@kube-scheduler)")
	}
	const admin = kubectl + " --kubeconfig /etc/kubernetes/admin.conf "
	binds := func(host, pod string) {
		t.Helper()
		says(host, "bound to m", admin+"run "+pod+" --image "+images.PodworkName+"; "+admin+"get pod "+pod+" -o 'jsonpath=bound to {.spec.nodeName}'")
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
	binds(three[(slices.Index(three, holder)+1)%len(three)], "after")

	m.powerOn(t, holder)
	m.healthy(t, three...)
	m.kubectlOn(t, "m1", "delete", "pod", "before", "after", "--wait=false")
}
