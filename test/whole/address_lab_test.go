//go:build lab

package whole

import (
	"fmt"
	"strings"
)

// moveAndClone gives m3 a new address. Then its disk is cloned, and the clone is reset.
func moveAndClone(s site) {
	old := s.Host(3).Address().String()
	moved := old[:strings.LastIndexByte(old, '.')] + ".93"
	s.sh("m3", fmt.Sprintf(`routes=$(ip route show default); ip -4 address flush dev host0; ip address add %s/24 dev host0; [ -z "$routes" ] || ip route add $routes`, moved))
	s.on(s.Masters, fmt.Sprintf("sed -i 's/address: %s}/address: %s}/' %s", old, moved, ConfigFile))
	s.hactl("m3", "bootstrap", "--timeout", "5m")
	s.ok(s.Bootstrap(s.t.Context(), "m1", "m2"))
	s.says(moved, "get", "node", "m3", "-o", "jsonpath={.status.addresses}")
	s.await()
	s.connect("m1", "m3")
	s.kubectl("exec", "server", "--", "true") // the kubelet has a certificate for its new address

	const identity = "jsonpath={.metadata.uid}"
	node := s.kubectl("get", "node", "m3", "-o", identity)
	s.sh("m3", "tar -C / -cSf /shared/disk.tar etc/hactl etc/kubernetes etc/systemd/system var/lib/hactl var/lib/kubelet/pki || [ $? = 1 ]") // 1: files changed meanwhile
	s.sh("s1", "tar -C / -xf /shared/disk.tar && systemctl daemon-reload")
	s.hactl("s1", "reset", "--yes")
	if now := s.kubectl("get", "node", "m3", "-o", identity); now != node {
		s.t.Error("the original's node was deleted")
	}
	s.await()
	s.disconnect()
}
