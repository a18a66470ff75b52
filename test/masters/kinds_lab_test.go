//go:build lab

package masters

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/testwait"
)

var three = []string{"m1", "m2", "m3"}

// The other tests use one Debian release. This one runs a cluster on each of the others, and reboots a
// master.
func TestSuites(t *testing.T) {
	for _, suite := range []string{"bullseye", "trixie"} {
		t.Run(suite, func(t *testing.T) {
			m := upWith(t, hosts.Config{Suite: suite}, controlPlaneOnly)
			t.Logf("systemd %s", m.shell(t, "m1", "systemctl --version | head -1").stdout)
			m.configure(t, three...)
			m.bootstrap(t, three)
			m.healthy(t, three...)
			m.frontDoors(t, three...)
			if err := m.Host(2).Reboot(t.Context()); err != nil {
				t.Fatal(err)
			}
			m.healthy(t, three...)
		})
	}
}

// firewall makes a host drop all incoming packets except answers and those that the rules in more
// accept.
func (m *masters) firewall(t *testing.T, host, more string) {
	t.Helper()
	m.write(t, host, "/etc/nftables.conf", `flush ruleset
table inet filter {
  chain input {
    type filter hook input priority 0; policy drop;
    iif lo accept
    meta l4proto { 1, 58 } accept
    tcp flags & (syn | ack) != syn accept
`+more+`
  }
}
`, 0o600)
	m.shell(t, host, "nft -f /etc/nftables.conf")
}

// everywhere runs bootstrap on all hosts at once, for a minute at most.
func (m *masters) everywhere(t *testing.T) []outcome {
	t.Helper()
	results := make([]outcome, len(three))
	var wg sync.WaitGroup
	for i, n := range three {
		wg.Go(func() { results[i] = m.run(t.Context(), n, "bootstrap", "--timeout", "60s") })
	}
	wg.Wait()
	return results
}

// Hosts as hardening guides leave them: with a closed firewall, without user namespaces, and with
// /tmp and /var mounted noexec. hactl names the ports that a firewall blocks, before the cluster is
// founded and after, and the rules that preflight prints open them.
func TestHardenedHosts(t *testing.T) {
	m := upWith(t, hosts.Config{Packages: []string{"nftables"}}, controlPlaneOnly)
	m.configure(t, three...)
	rules := ""
	for line := range strings.Lines(m.must(t, "m1", "preflight", "--firewall").stdout) {
		if rule, is := strings.CutPrefix(line, "#   "); is {
			rules += rule
		}
	}
	for _, n := range three {
		m.shell(t, n, "echo 0 >/run/none && mount --bind /run/none /proc/sys/user/max_user_namespaces && "+
			"mount -t tmpfs -o nosuid,nodev,noexec tmpfs /tmp && mount --bind /var /var && mount -o remount,bind,nosuid,nodev,noexec /var")
		m.firewall(t, n, rules)
	}

	// One host's firewall blocks everything but the rendezvous.
	m.firewall(t, "m3", "tcp dport 7947 accept\nudp dport 7947 accept")
	told := false
	for _, o := range m.everywhere(t)[:2] {
		told = told || o.code == 4 && strings.Contains(o.stderr, o.host+" cannot reach 10.245.1.13:2380/tcp (no answer): a firewall?")
	}
	if !told {
		t.Error("nobody says that a firewall on m3 closes port 2380")
	}
	m.firewall(t, "m3", "")
	for _, o := range m.everywhere(t)[:2] {
		if o.code != 4 || !strings.Contains(o.stderr, o.host+" cannot reach 10.245.1.13:7947/tcp (no answer): a firewall?") { // m3 itself can connect to the others, so they know that it is there
			t.Errorf("m3 is closed, and %v", o)
		}
	}
	m.firewall(t, "m3", rules)

	m.bootstrap(t, three)
	m.healthy(t, three...)
	m.frontDoors(t, three...)
	if o := m.command(t.Context(), "m1", "grep", "-l", "PrivateUsers", "-r", "/etc/systemd/system"); o.code != 1 {
		t.Errorf("units want user namespaces, which there are none of: %v", o)
	}

	// Existing connections stay: only new ones fail.
	m.firewall(t, "m3", "tcp dport != 6443 accept\nmeta l4proto udp accept")
	testwait.For(t, "m3's own status to say that nobody can dial it", patience, func() error {
		o := m.run(t.Context(), "m3", "status")
		if !strings.Contains(o.stdout, "cannot reach 10.245.1.13:6443/tcp (no answer): a firewall on m3?") {
			return fmt.Errorf("%v", o)
		}
		return nil
	})
	m.firewall(t, "m3", rules)
	m.healthy(t, three...)
}

// Masters that reach each other over IPv6 only, hosts with a second network card, and host names in
// capitals.
func TestOtherNetworks(t *testing.T) {
	m := up(t, 3, controlPlaneOnly)
	at := map[string]string{}
	for i, n := range three {
		address := fmt.Sprintf("fd00:245::1%d", i+1)
		at[n] = `"` + address + `"`
		m.shell(t, n, fmt.Sprintf("ip address flush dev host0 && ip address add %s/64 dev host0 nodad && "+
			"ip link add nic2 type veth peer name nic3 && ip address add 192.168.77.1%d/24 dev nic2 && ip link set nic2 up && hostname %s.Example.COM", address, i+1, strings.ToUpper(n)))
	}
	m.configureAt(t, at, "kubernetes: {serviceCIDR: \"fd00:96::/112\", clusterCIDR: \"fd00:244::/56\"}\n", three...)
	m.bootstrap(t, three)
	m.healthy(t, three...)
	o := m.command(t.Context(), "m1", kubectl, "--kubeconfig", "/etc/kubernetes/admin.conf", "--server", "https://[fd00:245::12]:6443", "get", "namespaces")
	if o.code != 0 {
		t.Error(o)
	}
}
