//go:build lab

package masters

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// chains are the lines that a firewall has for incoming and for forwarded packets.
type chains struct{ input, forward string }

// recommended returns the lines for nftables that preflight prints.
func (m *masters) recommended(t *testing.T) (c chains) {
	t.Helper()
	both := false
	for line := range strings.Lines(m.must(t, "m1", "preflight", "--firewall").stdout) {
		both = both || strings.Contains(line, "for both the input and the forward chain")
		if rule, is := strings.CutPrefix(line, "#   "); is {
			c.input += rule
			if both {
				c.forward += rule
			}
		}
	}
	return c
}

// firewall makes a host drop all packets except answers, SSH, and those that c accepts. It leaves the
// tables of kube-proxy and the pod network alone.
func (m *masters) firewall(t *testing.T, host string, c chains) {
	t.Helper()
	m.write(t, host, "/etc/nftables.conf", `table inet wall
delete table inet wall
table inet wall {
  chain input {
    type filter hook input priority 0; policy drop;
    iif lo accept
    meta l4proto { 1, 58 } accept
    tcp flags & (syn | ack) != syn accept
    tcp dport 22 accept
`+c.input+`
  }
  chain forward {
    type filter hook forward priority 0; policy drop;
`+c.forward+`
  }
}
`, 0o600)
	m.shell(t, host, "nft -f /etc/nftables.conf")
}

// everywhere runs bootstrap on three hosts at once, for a minute at most, and returns what m1 and m2
// say. Then it ends that of m3, which would wait for them.
func (m *masters) everywhere(t *testing.T) []outcome {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var third sync.WaitGroup
	third.Go(func() { m.run(ctx, "m3", "bootstrap", "--timeout", "60s") })
	results := make([]outcome, 2)
	together(three[:2], func(i int, n string) { results[i] = m.run(ctx, n, "bootstrap", "--timeout", "60s") })
	cancel()
	third.Wait()
	return results
}

// Hosts as hardening guides leave them: with a closed firewall, without user namespaces, and with
// /tmp and /var mounted noexec. hactl names the ports that a firewall blocks, before the cluster is
// founded and after, and the rules that preflight prints open them, also for pods.
func TestHardenedHosts(t *testing.T) {
	m := upNodes(t, whole.Options{Masters: 4, Lab: hosts.Config{Packages: []string{"openssh-client", "openssh-server", "sudo"}}})
	m.configure(t, three...)
	rules := m.recommended(t)
	for _, n := range three {
		m.shell(t, n, `set -e; echo 0 >/run/none; mount --bind /run/none /proc/sys/user/max_user_namespaces
mount -t tmpfs -o nosuid,nodev,noexec tmpfs /tmp; mount --rbind /var /var
for dir in /var /var/lib/containerd; do mount -o remount,bind,nosuid,nodev,noexec $dir; done`)
		m.firewall(t, n, rules)
	}

	// One host's firewall blocks everything but the rendezvous.
	m.firewall(t, "m3", chains{input: "tcp dport 7947 accept\nudp dport 7947 accept"})
	told, said := false, m.everywhere(t)
	for _, o := range said {
		told = told || o.code == 4 && strings.Contains(o.stderr, o.host+" cannot reach 10.245.1.13:2380/tcp (no answer): a firewall?")
	}
	if !told {
		t.Errorf("nobody says that a firewall on m3 closes port 2380: %v", said)
	}
	m.firewall(t, "m3", chains{})
	for _, o := range m.everywhere(t) {
		if o.code != 4 || !strings.Contains(o.stderr, o.host+" cannot reach 10.245.1.13:7947/tcp (no answer): a firewall?") { // m3 itself can connect to the others, so they know that it is there
			t.Errorf("m3 is closed, and %v", o)
		}
	}
	m.firewall(t, "m3", rules)

	m.bootstrap(t, three)
	m.healthy(t, three...)
	m.addonsReady(t)
	m.frontDoors(t, three...)
	m.writesAKubeconfig(t, "m4")
	if o := m.command(t.Context(), "m1", "grep", "-l", "PrivateUsers", "-r", "/etc/systemd/system"); o.code != 1 {
		t.Errorf("units want user namespaces, which there are none of: %v", o)
	}

	// Existing connections stay: only new ones fail.
	m.firewall(t, "m3", chains{"tcp dport != 6443 accept\nmeta l4proto udp accept", rules.forward})
	testwait.For(t, "m3's own status to say that nobody can dial it", patience, func() error {
		return m.run(t.Context(), "m3", "status").shows("cannot reach 10.245.1.13:6443/tcp (no answer): a firewall on m3?")
	})
	m.firewall(t, "m3", rules)
	m.controlPlaneHealthy(t, three...)
}

// writesAKubeconfig makes a host the administrator's machine, on which the command of docs/access.md
// writes a file with which kubectl works.
func (m *masters) writesAKubeconfig(t *testing.T, desk string) {
	t.Helper()
	key := m.shell(t, desk, `set -e; mv /etc/hactl/cluster.yaml /root; rm -r /etc/hactl; mkdir -p /root/.ssh; cd /root/.ssh
ssh-keygen -q -t ed25519 -N '' -f id_ed25519; echo StrictHostKeyChecking accept-new >config; cat id_ed25519.pub`).stdout
	for _, n := range three {
		m.write(t, n, "/root/.ssh/authorized_keys", key, 0o600)
		m.shell(t, n, "ln -s "+hactl+" /usr/bin/hactl")
	}
	const file = "/root/.kube/prod.yaml"
	m.must(t, desk, "context", "add", "/root/cluster.yaml")
	t.Log(m.must(t, desk, "kubeconfig", "--write", file))
	if o := m.command(t.Context(), desk, kubectl, "--kubeconfig", file, "get", "nodes", "-o", "name"); o.stdout != "node/m1\nnode/m2\nnode/m3\n" {
		t.Errorf("kubectl with the written file: %v", o)
	}
}

// Masters that reach each other over IPv6 only, hosts with a second network card, and host names in
// capitals.
func TestOtherNetworks(t *testing.T) {
	m := upNodes(t, whole.Options{})
	at := map[string]string{}
	for i, h := range m.Hosts() {
		at[h.Name()] = fmt.Sprintf("%q", h.IPv6())
		// IPv4 only leads to the lab's registry.
		m.shell(t, h.Name(), fmt.Sprintf(`set -e; ip -4 address flush dev host0; ip address add %s/32 dev host0; ip route add 10.245.1.1 dev host0
ip link add nic2 type veth peer name nic3; ip address add 192.168.77.1%d/24 dev nic2; ip link set nic2 up; hostname %s.Example.COM`,
			h.Address(), i+1, strings.ToUpper(h.Name())))
	}
	m.configureAt(t, at, "", three...)
	m.bootstrap(t, three)
	m.healthy(t, three...)
	m.addonsReady(t)
	m.kubectlOn(t, "m1", "--server", fmt.Sprintf("https://[%s]:6443", m.Host(2).IPv6()), "get", "namespaces")
}
