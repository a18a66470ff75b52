//go:build lab

package whole

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
)

// The only master goes through every value of mastersAsNodes, and a worker joins, follows changes, and leaves.
func TestNodesArePrepared(t *testing.T) {
	s := prepared(t, Options{Masters: 1, Workers: 1, MastersAsNodes: "schedulable", Config: onlyAPI + "addons: {metrics: {enabled: false}}\n"})
	const (
		inSlice = "systemctl show -p ControlGroup --value hactl-etcd kube-apiserver hactl-lb hactl-agent podmaster@kube-scheduler | grep -c ^/hactl.slice/ || true"
		machine = "cat /proc/sys/net/ipv4/ip_forward /etc/containerd/config.toml; ls /etc/sysctl.d /sys/class/net; ip rule"
		marks   = "jsonpath={.metadata.labels}{.spec.taints}"
	)
	equal := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Fatalf("%s: %q, want %q", what, got, want)
		}
	}
	configure := func(script string) { s.sh("m1", fmt.Sprintf("sed -i %q %s", script, ConfigFile)) }
	bare := map[string]string{"m1": s.sh("m1", machine), "w1": s.sh("w1", machine)}

	// The command is killed twice while it makes the node.
	for _, at := range []string{"node/machine:done", "node/kubelet:done"} {
		_, err := s.Exec(t.Context(), "m1", "env", "HACTL_IGNORE_PREFLIGHT=DiskFsync", "HACTL_TEST_KILL_AT="+at, hostcluster.Hactl, "bootstrap")
		if err == nil || !strings.Contains(err.Error(), "killed at "+at) {
			t.Fatalf("at %s: %v", at, err)
		}
	}
	s.hactl("m1", "bootstrap")
	s.kubectl("wait", "--for=condition=Ready", "--timeout=0", "node/m1")
	equal("units in the slice", s.sh("m1", inSlice), "5")
	equal("the API at the loopback address", s.sh("m1", "curl -sS --cacert /etc/kubernetes/pki/ca.crt https://127.0.0.1:6443/livez"), "ok")
	if got := s.kubectl("get", "node", "m1", "-o", marks); !strings.Contains(got, "control-plane") || strings.Contains(got, "exclude-from") || strings.Contains(got, "NoSchedule") {
		t.Fatalf("a schedulable master has %s", got)
	}
	if cpu := strings.Fields(s.kubectl("get", "node", "m1", "-o", "jsonpath={.status.capacity.cpu} {.status.allocatable.cpu}")); cpu[0] == cpu[1] {
		t.Fatalf("all %s CPUs are allocatable", cpu[0])
	}

	configure(`s/schedulable/tainted/; s/name: w1,/name: w1, labels: {node-role.kubernetes.io\/db: x}, taints: [db:PreferNoSchedule],/`)
	s.hactl("m1", "bootstrap")
	if got := s.kubectl("get", "node", "m1", "-o", marks); !strings.Contains(got, "exclude-from") || !strings.Contains(got, "NoSchedule") {
		t.Fatalf("a tainted master has %s", got)
	}
	s.ok(s.Join(t.Context(), "w1"))
	if got := s.kubectl("get", "node", "w1", "-o", marks); !strings.Contains(got, `"node-role.kubernetes.io/db":"x"`) || !strings.Contains(got, "PreferNoSchedule") {
		t.Fatalf("the worker has %s", got)
	}

	// The balancers get another port.
	s.connect("w1", "m1")
	s.edit("$a frontDoor: {port: 7443}")
	s.prints("w1", "ok", "curl -sSf --cacert /etc/kubernetes/pki/ca.crt https://127.0.0.1:7443/livez") // it follows within a minute
	s.hactl("w1", "join", "--worker", "--timeout", "5m")
	s.sh("w1", "systemctl stop hactl-lb.service; curl -sSf --cacert /etc/kubernetes/pki/ca.crt https://127.0.0.1:7443/livez") // its socket starts it
	s.await()
	s.connected()

	configure(`s/, taints: \[db:PreferNoSchedule\]//; s/db: x/db: z/; s/tainted/none/`)
	if _, err := s.Hactl(t.Context(), "m1", "bootstrap"); err == nil || !strings.Contains(err.Error(), "kubectl drain m1") {
		t.Fatalf("a master with pods stops being a node: %v", err)
	}
	s.disconnect()
	s.kubectl("drain", "m1", "--ignore-daemonsets", "--delete-emptydir-data", "--force")
	s.hactl("m1", "bootstrap")
	equal("nodes", s.kubectl("get", "nodes", "-o", "name"), "node/w1")
	equal("units in the slice", s.sh("m1", inSlice), "0")
	equal("the master", s.sh("m1", machine), bare["m1"])
	s.says(`"node-role.kubernetes.io/db":"z"`, "get", "node", "w1", "-o", marks)
	s.until("the worker to follow its settings", func() error {
		_, err := s.Exec(t.Context(), "w1", "systemctl", "start", "hactl-config.service")
		_, gone := s.Exec(t.Context(), "w1", "sh", "-c", "! grep PreferNoSchedule /var/lib/kubelet/config.yaml")
		return errors.Join(err, gone)
	})

	s.hactl("w1", "leave", "--yes")
	equal("the worker", s.sh("w1", machine), bare["w1"])
}
