//go:build lab

package masters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/testwait"
)

// A running cluster gets a virtual IP, which is moved, survives its holder's power cut, and is removed.
// test/faults/vip has the other failures.
func TestVirtualIP(t *testing.T) {
	m, all := up(t, 3), []string{"m1", "m2", "m3"}
	own := m.Hosts()[0].Address().String()
	vip := own[:strings.LastIndexByte(own, '.')] + ".100"
	apply := func(more string) {
		t.Helper()
		for _, n := range all {
			m.write(t, n, "/etc/hactl/cluster.yaml", m.configText(t, all...)+more, 0o644)
		}
		m.bootstrap(t, all, "--ignore-preflight", "DiskFsync") // all hosts share one disk
		m.healthy(t, all...)
	}
	have := func(hosts []string) []string {
		return slices.DeleteFunc(slices.Clone(hosts), func(n string) bool { return !strings.Contains(m.shell(t, n, "ip -o address").stdout, vip+"/") })
	}
	// holder waits until one of the hosts has the address, the others stand by, and all reach the API there.
	holder := func(hosts []string) (name string) {
		t.Helper()
		testwait.For(t, "one holder", patience, func() error {
			v := m.report(t, hosts[0]).VIP
			if name = v.HeldBy(); name == "" || len(v.Waiting) < len(hosts)-1 || !slices.Equal(have(hosts), []string{name}) {
				return fmt.Errorf("status has %+v; it is on %v", v, have(hosts))
			}
			for _, n := range hosts {
				script := "hactl kubeconfig >/run/vip.conf && grep -F https://" + vip + ":6443 /run/vip.conf && " +
					kubectl + " --kubeconfig /run/vip.conf --request-timeout 5s get namespaces"
				if o := m.command(t.Context(), n, "bash", "-c", script); o.code != 0 {
					return errors.New(o.String())
				}
			}
			return nil
		})
		return name
	}
	without := func(name string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(n string) bool { return n == name })
	}

	apply("")
	apply("frontDoor: {vip: " + vip + "}\n")
	to := without(holder(all))[0]
	m.must(t, "m1", "singleton", "move", "vip", "--to", to)
	if now := holder(all); now != to {
		t.Fatalf("it was moved to %s, and is on %s", to, now)
	}
	if err := m.says(t, to, "hactl-vip", "the virtual IP is added"); err != nil {
		t.Error(err)
	}
	for _, n := range all { // as when the sandbox lacks something
		if log := m.shell(t, n, "journalctl --no-pager -o cat -u hactl-vip").stdout; strings.Contains(log, "not announced") {
			t.Errorf("%s:\n%s", n, log)
		}
	}

	m.powerOff(t, to)
	holder(without(to))
	m.powerOn(t, to)
	m.healthy(t, all...)

	apply("")
	if left := have(all); len(left) > 0 {
		t.Errorf("the address is still on %v", left)
	}
	for _, n := range all {
		m.shell(t, n, "test ! -e /etc/systemd/system/hactl-vip.service")
	}
}
