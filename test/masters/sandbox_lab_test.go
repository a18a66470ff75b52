//go:build lab

package masters

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/whole"
)

// oneNode is a single master that is a node.
var oneNode = hostcluster.Fixture[*masters]{
	Boot: func(t *testing.T, disks string) *masters {
		return bootNodes(t, whole.Options{Masters: 1, Lab: hosts.Config{Disks: disks}})
	},
	Create: func(m *masters, t *testing.T) {
		// A singleton that the user added, and another one for which the user has opened everything.
		m.write(t, "m1", "/etc/hactl/cluster.yaml.d/own.yaml", "singletons:\n- {name: kube-scheduler}\n- {name: kube-controller-manager}\n"+
			"- {name: own, command: [/usr/bin/sleep, infinity]}\n- {name: opened, command: [/usr/bin/sleep, infinity]}\n", 0o644)
		m.shell(t, "m1", "mkdir -p /etc/systemd/system/podmaster@opened.service.d")
		m.write(t, "m1", "/etc/systemd/system/podmaster@opened.service.d/keys.conf", "[Service]\nInaccessiblePaths=\n", 0o644)
		// containerd starts after the units, as it may at a boot. Another runtime has its socket directly in /run.
		m.shell(t, "m1", "systemctl stop containerd && rm -r /run/containerd && "+
			"systemd-run --unit runtime --socket-property=ListenStream=/run/docker.sock /usr/bin/true")
		m.bootstrap(t, three[:1])
	},
	Await: func(m *masters, t *testing.T) { m.healthy(t, "m1") },
}

// Each unit on a real host sees exactly the keys that docs/security.md lists, even after these were
// renewed while it runs. Only the API server and the agent can write to the
// folder of the audit log. The balancer keeps its settings.
func TestSandboxes(t *testing.T) {
	m := oneNode.Share(t)
	m.powersAreHidden(t)
	m.drainOutlivesTheBalancer(t)
	const pki = "/etc/kubernetes/pki/"
	// The step that runs before etcd is outside its sandbox, since it signs with the CA's key.
	m.shell(t, "m1", "systemctl stop hactl-agent && rm "+pki+"etcd/server.crt && systemctl restart hactl-etcd && test -s "+pki+"etcd/server.crt && systemctl start hactl-agent")
	m.healthy(t, "m1")

	running := m.views(t)
	sums := m.shell(t, "m1", "sha256sum $(find /etc/kubernetes -name '*.key' -o -name '*admin.conf')").stdout
	m.must(t, "m1", "cert", "renew", "--new-keys")
	m.must(t, "m1", "token", "revoke", "--yes")
	m.must(t, "m1", "token", "rotate")
	kept := m.shell(t, "m1", "sha256sum $(find /etc/kubernetes -name '*.key' -o -name '*admin.conf')").stdout
	for line := range strings.Lines(kept) {
		shared := slices.ContainsFunc([]string{"/ca.key", "/sa.key", "-ca.key", "/gossip.key", "/recovery.key"}, func(end string) bool { return strings.HasSuffix(strings.TrimSpace(line), end) })
		if strings.Contains(sums, line) != shared {
			t.Errorf("renewed: %v, want %v: %s", shared, !shared, line)
		}
	}
	if now := m.views(t); now != running {
		t.Errorf("units were restarted, so this says nothing of a renewal: %s, then %s", running, now)
	}
	m.healthy(t, "m1")

	m.endsWithoutTheBus(t)
	// This is root without capabilities, as every unit is on a machine without user namespaces.
	if o := m.command(t.Context(), "m1", "setpriv", "--bounding-set=-all", "ls", fmt.Sprintf("/proc/%d/root/", m.mainPID(t, "m1", "hactl-agent"))); !strings.Contains(o.stderr, "Permission denied") {
		t.Errorf("the agent's view is open to root's other processes: %v", o)
	}
	m.shell(t, "m1", "echo x > /var/lib/hactl/rehearsal/db") // as a test restore writes it
	m.powersAreHidden(t)
	for _, unit := range sandboxed {
		for _, data := range []string{"etcd/member/snap/db", "rehearsal/db"} {
			if sees := m.inside(t, unit, "test -s /var/lib/hactl/"+data).code == 0; sees != (unit == "hactl-etcd" || unit == "hactl-agent") {
				t.Errorf("%s sees %s: %v", unit, data, sees)
			}
		}
		writes := m.inside(t, unit, "touch /var/log/hactl/planted").code == 0
		if may := unit == "kube-apiserver" || unit == "hactl-agent"; writes != may {
			t.Errorf("%s may write beside the audit log: %v, want %v", unit, writes, may)
		}
	}
}

// sandboxed are the units of TestSandboxes, except the one that the user has opened.
var sandboxed = []string{
	"hactl-etcd", "hactl-lb", "hactl-pods", "kube-apiserver", "podmaster@kube-scheduler", "podmaster@kube-controller-manager", "podmaster@own", "hactl-agent",
}

// powersAreHidden checks that only the agent sees systemd's and the runtimes' sockets, and the kubelet's files.
func (m *masters) powersAreHidden(t *testing.T) {
	t.Helper()
	for _, unit := range sandboxed {
		for _, test := range []string{
			"-e /run/dbus/system_bus_socket", "-e /run/containerd/containerd.sock", "-e /var/lib/kubelet/pki/kubelet-client-current.pem",
			"$(stat -c %a /run/systemd/private) != 0", "$(stat -c %a /run/docker.sock) != 0", // systemd puts a node there that nobody can open
		} {
			if reaches, may := m.inside(t, unit, "test "+test).code == 0, unit == "hactl-agent"; reaches != may {
				t.Errorf("%s: %s: %v, want %v", unit, test, reaches, may)
			}
		}
	}
}

// endsWithoutTheBus stops a podmaster that cannot reach systemd. The command that runs after it,
// and looks for units that are bound to it, must succeed.
func (m *masters) endsWithoutTheBus(t *testing.T) {
	t.Helper()
	const unit = "podmaster@kube-scheduler"
	after := m.shell(t, "m1", "systemctl stop "+unit+" && systemctl show -p ExecStopPost "+unit+" && systemctl start "+unit).stdout
	if !strings.Contains(after, "code=exited ; status=0") {
		t.Errorf("after %s: %s", unit, after)
	}
	m.healthy(t, "m1")
}

// inside runs a command in the namespaces of a unit's main process.
func (m *masters) inside(t *testing.T, unit, command string) outcome {
	t.Helper()
	return m.command(t.Context(), "m1", "nsenter", "-m", "-t", fmt.Sprint(m.mainPID(t, "m1", unit)), "sh", "-c", command)
}

// views checks every unit against the table, for all files with keys that exist, and returns the
// processes that it looked at.
func (m *masters) views(t *testing.T) (processes string) {
	t.Helper()
	const folder = "/etc/kubernetes/"
	var all []string
	for path := range strings.FieldsSeq(m.shell(t, "m1", "grep -rlE '"+holdsKey+"' "+folder).stdout) {
		all = append(all, strings.TrimPrefix(path, folder))
	}
	if len(all) < 15 {
		t.Fatalf("only %v", all)
	}
	keys := keysOf(t)
	keys["podmaster@opened"] = all
	const token = "/etc/hactl/token"
	for _, unit := range slices.Sorted(maps.Keys(keys)) {
		want := keys[unit]
		processes += fmt.Sprintf("%s %d; ", unit, m.mainPID(t, "m1", unit))
		// Hidden files look empty to the host's root, as which this runs.
		seen := strings.Fields(m.inside(t, unit, "for f in "+token+" "+folder+strings.Join(all, " "+folder)+"; do test -s $f && echo $f; done; true").stdout)
		for _, wrong := range wrongView(unit, all, want, func(name string) bool { return slices.Contains(seen, folder+name) }) {
			t.Error(wrong)
		}
		if sees, may := slices.Contains(seen, token), unit == "hactl-agent" || unit == "podmaster@opened"; sees != may {
			t.Errorf("%s sees the token: %v, want %v", unit, sees, may)
		}
	}
	return processes
}

// A backend that an operator drained stays drained when its balancer is restarted, and the list of
// backends is kept.
func (m *masters) drainOutlivesTheBalancer(t *testing.T) {
	t.Helper()
	m.must(t, "m1", "lb", "drain", "m1", "--force")
	if kept := m.shell(t, "m1", "cat /var/lib/hactl/lb/backends.json"); !strings.Contains(kept.stdout, `"drained"`) {
		t.Errorf("the drain is not kept: %v", kept)
	}
	m.shell(t, "m1", "systemctl restart hactl-lb")
	var s struct {
		Backends []struct {
			Name    string
			Drained bool
		}
	}
	o := m.run(t.Context(), "m1", "lb", "status", "-o", "json")
	if err := json.Unmarshal([]byte(o.stdout), &s); err != nil || len(s.Backends) != 1 || !s.Backends[0].Drained {
		t.Errorf("after its restart the balancer has forgotten who is drained: %v, %v", err, o)
	}
	m.must(t, "m1", "lb", "undrain", "m1")
}
