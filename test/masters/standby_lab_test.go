//go:build lab

package masters

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/testwait"
)

// schedulerLosesPower checks that warm schedulers work in their units' sandbox, and that one takes over when the
// holder loses its power. That master stays off.
func (m *masters) schedulerLosesPower(t *testing.T) {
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

	holder := m.holder(t, config.KubeScheduler, three...)
	m.powerOff(t, holder)
	other := except(holder)[0]
	binds(other, "after")
	m.kubectlOn(t, other, "delete", "pod", "before", "after", "--wait=false")
}
