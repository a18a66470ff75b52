//go:build lab

package whole

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
)

// closeThePodNetwork has s1, which is no node, send VXLAN to a pod on w1.
func closeThePodNetwork(s site) {
	const fetch = "systemctl reset-failed; systemctl start hactl-config; " // as its timer does, but more often than systemd allows
	try := func(name string, do func(site)) { s.t.Run(name, func(t *testing.T) { do(s.in(t)) }) }
	s.connect("m1", "w1")
	s.startTarget()

	try("the manual lists every port", func(s site) {
		sockets := s.sh("m1", Listeners) + "\n" + s.sh("w1", Listeners)
		s.t.Log(sockets)
		s.ok(ComparePorts(sockets))
	})
	try("a stranger is refused, also after a flush", func(s site) {
		s.strangerReaches(false)
		s.t.Log(s.sh("w1", "systemctl show -p StatusText hactl-pods; nft list table inet hactl-vxlan"))
		s.prints("m1", s.host("w1").Address().String(), "nft list table inet hactl-vxlan")
		s.sh("w1", "nft flush ruleset")
		s.strangerReaches(false)
		s.kubectl("delete", "pods", "-n", "kube-system", "--field-selector=spec.nodeName=w1", "-l", "k8s-app in (kube-proxy, flannel, kube-network-policies)")
		s.await()
		s.connected()
	})
	try("the unit restarts while the API is down", func(s site) {
		ping := "ping -c1 -W5 " + s.kubectl("get", "pod", "target", "-o", "jsonpath={.status.podIP}")
		s.ok(s.Host(1).Freeze(s.t.Context()))
		s.sh("w1", "systemctl restart hactl-pods")
		s.strangerReaches(false)
		s.prints("w1", s.host("m1").Address().String(), "nft list table inet hactl-vxlan")
		s.ok(s.Host(1).Thaw(s.t.Context()))
		s.sh("m1", ping)
		s.await()
	})
	try("turned off, and on again as by an upgrade", func(s site) {
		s.edit(`s/^addons: {/&network: {openVXLAN: true}, /`)
		s.prints("w1", "No such file", fetch+"nft list table inet hactl-vxlan 2>&1 || true")
		s.strangerReaches(true)
		s.sh("m1", "systemd-run --unit ping ping -q -i 0.02 "+s.kubectl("get", "pod", "target", "-o", "jsonpath={.status.podIP}"))
		s.edit(`s/network: {openVXLAN: true}, //`)
		s.prints("w1", "udp dport 8472", fetch+"nft list table inet hactl-vxlan")
		s.prints("m1", "udp dport 8472", "nft list table inet hactl-vxlan")
		s.nothingIsDropped("m1", "w1")
		s.sh("m1", "systemctl kill -s INT ping")
		s.prints("m1", "packets transmitted", "journalctl -u ping -o cat")
		s.t.Log(s.sh("m1", "journalctl -u ping -o cat"))
		s.strangerReaches(false)
	})
	try("a reboot", func(s site) {
		s.ok(errors.Join(s.PowerOff(s.t.Context(), "w1"), s.PowerOn(s.t.Context(), "w1")))
		s.prints("w1", "sleep", "pgrep -axf 'sleep 4545'")
		s.connected()
		s.strangerReaches(false)
	})
	try("a node joins by hand, announces another address, and is reset", func(s site) {
		own := s.host("s1").Address().String()
		s.ok(s.Join(s.t.Context(), "s1")) // it proves the pod network
		floating := s.announceAnotherAddress("s1", "w1")
		s.prints("w1", own, fetch+"cat /etc/hactl/vxlan-senders.json")
		s.sh("w1", "systemctl restart hactl-pods") // it forgets what flannel has announced before
		s.prints("w1", own, "nft list set inet hactl-vxlan senders-ipv4_addr")
		s.sh("s1", "ping -c1 -W5 "+s.kubectl("get", "pod", "target", "-o", "jsonpath={.status.podIP}"))
		s.hactl("s1", "leave", "--yes")
		s.hactl("s1", "reset", "--yes")
		if left := s.sh("s1", "ip address del "+floating+"/24 dev host0; nft list tables; ls /etc/hactl || true"); strings.Contains(left, "vxlan") {
			s.t.Errorf("something is left:\n%s", left)
		}
		s.until("w1 to forget s1", func() error {
			if table := s.sh("w1", fetch+"nft list table inet hactl-vxlan"); strings.Contains(table, own) {
				return errors.New(table)
			}
			return nil
		})
		s.strangerReaches(false)
	})
	s.kubectl("delete", "--now", "pod/target")
	s.disconnect()
	s.await()
}

func (s site) startTarget() {
	s.apply(`{apiVersion: v1, kind: Pod, metadata: {name: target}, spec: {nodeName: w1, terminationGracePeriodSeconds: 0,
  containers: [{name: c, image: ` + images.BusyboxName + `, command: [sleep, "4545"]}]}}`)
	s.says("Running", "get", "pod", "target")
}

// announceAnotherAddress gives a node a floating address, and waits until a peer sends its VXLAN there.
func (s site) announceAnotherAddress(node, peer string) (floating string) {
	own := s.host(node).Address().String()
	floating = own[:strings.LastIndexByte(own, '.')] + ".94"
	s.sh(node, "ip address add "+floating+"/24 dev host0")
	s.kubectl("annotate", "node", node, "flannel.alpha.coreos.com/public-ip-overwrite="+floating)
	s.kubectl("delete", "pods", "-n", "kube-system", "--field-selector=spec.nodeName="+node, "-l", "k8s-app=flannel")
	s.prints(peer, floating, "bridge fdb show dev flannel.1")
	return floating
}

func (s site) nothingIsDropped(nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		if n := s.vxlanDropped(node); n != 0 {
			s.t.Errorf("%s has dropped %d packets of a node", node, n)
		}
	}
}

func (s site) vxlanDropped(node string) (sum int) {
	for _, m := range regexp.MustCompile(`packets (\d+)`).FindAllStringSubmatch(s.sh(node, "nft list table inet hactl-vxlan 2>&1 || true"), -1) {
		sum += must.Get(strconv.Atoi(m[1]))(s.t)
	}
	return sum
}

// strangerReaches sends a ping inside VXLAN from s1 to the pod target, and waits until either the pod or the filter has counted it.
func (s site) strangerReaches(want bool) {
	s.t.Helper()
	const inPod = "nsenter -n -t $(pgrep -nxf 'sleep 4545') "
	pod, mac := s.sh("w1", inPod+"ip -4 -o address show dev eth0 | awk '{print $4}' | cut -d/ -f1"), s.sh("w1", "cat /sys/class/net/flannel.1/address")
	source := strings.Fields(s.sh("w1", "ip -4 neigh show dev flannel.1"))[0] // another node's, so that it passes the reverse path filter
	pings := func() string { return s.sh("w1", inPod+"nstat -saz IcmpInEchos | tail -1") }
	arrived, dropped := pings(), s.vxlanDropped("w1")
	s.sh("s1", fmt.Sprintf(`ip link add stranger up type vxlan id 1 dstport 8472 dev host0 nolearning; trap 'ip link del stranger' EXIT
		bridge fdb add %[1]s dev stranger self permanent dst %[2]s; ip address add %[3]s/32 dev stranger
		ip route add %[4]s dev stranger; ip neigh add %[4]s lladdr %[1]s dev stranger; ping -c1 -W1 %[4]s || true`, mac, s.host("w1").Address(), source, pod))
	s.until("the fate of the stranger's ping", func() error {
		if pings() == arrived && s.vxlanDropped("w1") == dropped {
			return errors.New("it is neither counted by the pod nor by the filter")
		}
		return nil
	})
	if reached := pings() != arrived; reached != want {
		s.t.Errorf("the stranger reaches the pod: %v, want %v\n%s", reached, want, s.sh("w1", "systemctl status hactl-pods; nft list tables"))
	}
}
