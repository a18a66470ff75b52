//go:build lab

package whole

import (
	"fmt"
	"strings"
	"testing"
)

// A master that is a node gets a new address. Then its disk is cloned, and the clone is reset.
// Then all balancers get another port.
func TestAMasterThatIsANodeMovesAndIsCloned(t *testing.T) {
	s := own(t, Options{Workers: 1, Spares: 1})
	old := s.Host(3).Address().String()
	moved := old[:strings.LastIndexByte(old, '.')] + ".93"
	s.sh("m3", fmt.Sprintf(`routes=$(ip route show default); ip -4 address flush dev host0; ip address add %s/24 dev host0; [ -z "$routes" ] || ip route add $routes`, moved))
	for _, name := range s.Masters {
		s.sh(name, fmt.Sprintf("sed -i 's/address: %s}/address: %s}/' %s", old, moved, ConfigFile))
	}
	for _, name := range []string{"m3", "m1", "m2"} {
		s.hactl(name, "bootstrap", "--timeout", "5m")
	}
	s.says(moved, "get", "node", "m3", "-o", "jsonpath={.status.addresses}")
	s.ok(s.Await(t.Context()))
	s.apply(strings.NewReplacer("w2", "m3", "RequireDualStack", "SingleStack").Replace(clientAndServer))
	s.says("hello", "exec", "client", "--", "timeout", "3", "wget", "-qO-", "http://server/")
	s.kubectl("exec", "server", "--", "true") // the kubelet has a certificate for its new address

	const identity = "jsonpath={.metadata.uid}"
	node := s.kubectl("get", "node", "m3", "-o", identity)
	s.sh("m3", "tar -C / -czf /tmp/disk.tgz etc/hactl etc/kubernetes etc/systemd/system var/lib/hactl var/lib/kubelet/pki || [ $? = 1 ]") // 1: files changed meanwhile
	disk, err := s.Host(3).ReadFile(t.Context(), "/tmp/disk.tgz")
	s.ok(err)
	s.ok(s.Host(5).WriteFile(t.Context(), "/tmp/disk.tgz", disk, 0o600))
	s.sh("s1", "tar -C / -xzf /tmp/disk.tgz && systemctl daemon-reload")
	s.hactl("s1", "reset", "--yes")
	if now := s.kubectl("get", "node", "m3", "-o", identity); now != node {
		t.Error("the original's node was deleted")
	}
	s.ok(s.Await(t.Context()))

	for _, name := range s.Masters { // the balancers move, too
		s.sh(name, "echo 'frontDoor: {port: 7443}' >>"+ConfigFile)
		s.hactl(name, "bootstrap", "--timeout", "5m")
	}
	s.hactl("w1", "join", "--worker", "--timeout", "5m")
	s.sh("w1", "systemctl stop hactl-lb.service; curl -sSf --cacert /etc/kubernetes/pki/ca.crt https://127.0.0.1:7443/livez") // its socket starts it
	s.ok(s.Await(t.Context()))
	s.says("hello", "exec", "client", "--", "timeout", "3", "wget", "-qO-", "http://server/")
}
