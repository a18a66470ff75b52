//go:build lab

package masters

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/testwait"
)

// A running master gets another address. After bootstrap has run on all masters, everything on it
// listens there. Then the health checks are changed, which the balancers apply without a restart and
// without refusing a client. If the units themselves change, the balancers restart, and still
// refuse nobody. In the end, the front door's address moves from master to master.
func TestANewAddressAndNewChecks(t *testing.T) {
	m := controlPlane.Copy(t)

	at := map[string]string{"m1": m.changeAddress(t, "m1")}
	m.configureAt(t, at, "", three...)
	m.bootstrap(t, three)
	m.healthy(t, three...)

	started := func(host string) string {
		return m.shell(t, host, "systemctl show -P NRestarts -P ActiveEnterTimestampMonotonic hactl-lb").stdout
	}
	before, pids := map[string]string{}, map[string]int{}
	for _, n := range three {
		before[n], pids[n] = started(n), m.mainPID(t, n, "hactl-lb")
	}
	stop := m.ask(t, "m2")
	m.configureAt(t, at, "loadBalancer: {check: {every: 700ms}}\n", three...)
	m.bootstrap(t, three)
	stop()
	for _, n := range three {
		if now := m.mainPID(t, n, "hactl-lb"); now == pids[n] || started(n) != before[n] {
			t.Errorf("the balancer of %s: process %d, before %d; started %q, before %q: want a successor and no restart",
				n, now, pids[n], started(n), before[n])
		}
		before[n] = started(n)
	}

	const secret = "etcd: {backup: {s3: {credentialsFile: /etc/hactl/s3}}}\n" // a file that only the agent may see
	for _, n := range three {
		m.write(t, n, "/etc/hactl/s3", "[default]\naws_access_key_id = id\naws_secret_access_key = key\n", 0o600)
	}
	stop = m.ask(t, "m2")
	m.configureAt(t, at, secret, three...)
	m.bootstrap(t, three)
	stop()
	for _, n := range three {
		if started(n) == before[n] {
			t.Errorf("the balancer of %s was not restarted, and its sandbox is the old one", n)
		}
	}

	// A virtual IP address, which other software moves among the masters: the master that has it
	// answers there.
	const virtual = "10.245.1.100"
	m.configureAt(t, at, secret+"frontDoor: {host: "+virtual+", virtual: true}\n", three...)
	m.bootstrap(t, three)
	for i, n := range three {
		m.shell(t, n, "ip address add "+virtual+"/24 dev host0")
		for _, client := range three {
			m.shell(t, client, "ip neighbour flush dev host0; "+kubectl+" --kubeconfig /etc/kubernetes/admin.conf --server https://"+virtual+":6443 get namespaces")
		}
		if i < len(three)-1 {
			m.shell(t, n, "ip address del "+virtual+"/24 dev host0")
		}
	}
	m.healthy(t, three...)
}

// The agent restarts when the configuration is edited. Such restarts are no failures: status does
// not warn about them, however many there are.
func TestEditsAreNoFailures(t *testing.T) {
	m := shared(t)
	const file = "/etc/hactl/cluster.yaml.d/every.yaml"
	for _, edit := range []string{"echo 'watchdog: {every: 2s}' >", "echo 'watchdog: {every: 3s}' >", "rm "} {
		before := m.mainPID(t, "m1", "hactl-agent")
		m.shell(t, "m1", "mkdir -p /etc/hactl/cluster.yaml.d; "+edit+file)
		testwait.For(t, "another agent", patience, func() error {
			if now := m.mainPID(t, "m1", "hactl-agent"); now == before || now == 0 {
				return fmt.Errorf("it is process %d", now)
			}
			return nil
		})
		m.healthy(t, three...) // by then the agent has read its configuration
	}
	if n := m.shell(t, "m1", "systemctl show -P NRestarts hactl-agent").stdout; n != "0\n" {
		t.Errorf("restarts of the agent: %s", n)
	}
}
