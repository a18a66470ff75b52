//go:build faults

package pods

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// connectM1 makes $M1 a node at the far end of lan. The two know each other as flannel's nodes do.
func (n *flannelNode) connectM1() {
	const flannel = `ip link add flannel.1 up address %[1]s type vxlan local %[2]s nolearning id 1 dstport 8472 %[7]s
		ip addr add %[3]s dev flannel.1 $NODAD; ip route add %[6]s dev flannel.1; ip neigh add %[6]s lladdr %[4]s dev flannel.1
		bridge fdb add %[4]s dev flannel.1 self permanent dst %[5]s`
	const own, other = "02:00:00:00:00:01", "02:00:00:00:00:11"
	n.sh(n.lan, n.fill(fmt.Sprintf(flannel, other, "$M1", "$INNER", own, "$NODE", "$FLANNEL", "")+`
		ip route add $POD dev flannel.1 src $INNER; ip neigh add $POD lladdr `+own+` dev flannel.1; echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter`))
	n.sh(n.self, n.fill(fmt.Sprintf(flannel, own, "$NODE", "$FLANNEL", other, "$M1", "$INNER", "dev lan")))
	n.awaitLinks(n.self, n.lan)
}

// nat gives a machine's VXLAN another source.
func (n *flannelNode) nat(where *link, source string) {
	n.sh(where, n.fill(`nft 'add table $IP nat; add chain $IP nat post { type nat hook postrouting priority 0; }
		add rule $IP nat post udp dport 8472 snat to `+source+`'`))
}

func (n *flannelNode) takesM1() {
	n.Helper()
	if n.fate(n.lan) != nil {
		n.Fatalf("the other node's VXLAN is dropped:\n%s", n.sh(n.self, "nft list table inet hactl-vxlan"))
	}
}

// filter runs the filter until the test ends.
func (n *flannelNode) filter(rereadEvery time.Duration) {
	var running sync.WaitGroup
	running.Go(func() {
		Run(n.Context(), Config{VXLANSenders: n.file, Logger: slog.Default(), rereadEvery: rereadEvery})
	})
	n.Cleanup(running.Wait)
	n.lists("udp dport 8472", true)
}

// detours lead the packets of $M1 on a path that the node's own settings do not show, and return that path.
var detours = map[string]func(*flannelNode) string{
	"NAT": func(n *flannelNode) string {
		n.nat(n.lan, "$OTHER")
		return `"lan" . $OTHER`
	},
	"AsymmetricRoute": func(n *flannelNode) string {
		n.sh(n.self, fmt.Sprintf("ip link add second up address 02:00:00:00:00:03 type veth peer name eth1 netns /proc/%d/fd/%d", os.Getpid(), n.lan.inside))
		n.sh(n.lan, "ip link set eth1 up; ip neigh add $NODE lladdr 02:00:00:00:00:03 dev eth1; ip route add $NODE dev eth1")
		return `"second" . $M1`
	},
	"TwoSubnetsOnOneSwitch": func(n *flannelNode) string { // the second interface has answered ARP first
		n.sh(n.self, n.fill("ip link add second link lan up address 02:00:00:00:00:03 type macvlan; ip addr add $PRIVATE/$BITS dev second"))
		n.sh(n.lan, "ip link set eth0 address 02:00:00:00:00:04; ip neigh replace $NODE lladdr 02:00:00:00:00:03 dev eth0")
		n.sh(n.self, "ip neigh replace $M1 lladdr 02:00:00:00:00:04 dev lan") // IPv6's advertisement would go to second, too
		return `"second" . $M1`
	},
}

func TestAnUpgradeCutsNoPathOff(t *testing.T) {
	for name, detour := range detours {
		t.Run(name, func(t *testing.T) {
			onFlannelNodes(t, func(n *flannelNode) {
				path := detour(n)
				n.connectM1()
				n.takesM1()
				sending, stop := context.WithCancel(n.Context())
				var traffic sync.WaitGroup
				defer traffic.Wait()
				defer stop()
				traffic.Go(func() {
					for sleep.For(sending, time.Millisecond) {
						n.datagram(n.lan, "[$POD]:7", "traffic")
					}
				})
				n.filter(time.Hour)
				n.takesM1()
				if dropped := n.dropped(); strings.ContainsAny(dropped, "123456789") {
					n.Errorf("a node's traffic was dropped: %s", dropped)
				}
				n.lists(path+" ", true)
				n.refuses(n.wan, "$M1")
				n.refuses(n.wan, "$OTHER")
			})
		})
	}
}

// After a power cut, neither node knows the other's path, and there is no traffic.
func TestTwoFiltersLearnEachOthersPaths(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.nat(n.lan, "$OTHER")
		n.nat(n.self, "$PRIVATE")
		n.connectM1()
		n.sh(n.self, "ip link set flannel.1 down")
		other := exec.Command("/proc/self/exe")
		other.Env = append(os.Environ(), n.names.Replace(daemonEnv+"=[$SERVICE]:443 $PODS 1h none"))
		must.Do(n.T, n.lan.within(other.Start))
		n.Cleanup(func() { _, _ = other.Process.Kill(), other.Wait() })
		testwait.Until(n, "the other node's filter", waitLimit, func() bool { return strings.Contains(n.sh(n.lan, "nft list ruleset"), "vxlan {") })
		testwait.Until(n, "its rules", waitLimit, func() bool { return strings.Contains(n.sh(n.lan, "nft list table inet hactl-vxlan"), "dport 8472") })

		n.filter(time.Hour)
		n.sh(n.self, n.fill(`ip link set flannel.1 up; ip addr replace $FLANNEL dev flannel.1 $NODAD; ip route add $INNER dev flannel.1`))
		n.awaitLinks(n.self)
		if n.fate(n.lan) == nil {
			n.Fatal("the path is admitted without an answer")
		}
		n.sh(n.self, n.fill("ip neigh replace $INNER lladdr 02:00:00:00:00:11 dev flannel.1"))
		n.lists(`"lan" . $OTHER`, true)
		n.takesM1()
	})
}

// A node that joins has no route back at first, and sends nothing.
func TestANewPeerIsPingedUntilItCanAnswer(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		path := detours["NAT"](n)
		n.connectM1()
		n.sh(n.self, n.fill("ip neigh del $INNER dev flannel.1"))
		n.sh(n.lan, "nft 'add table inet mute; add chain inet mute out { type filter hook output priority 0; }; add rule inet mute out udp dport 8472 counter drop'")
		n.filter(time.Hour)
		n.sh(n.self, n.fill("ip neigh add $INNER lladdr 02:00:00:00:00:11 dev flannel.1"))
		n.sh(n.lan, "timeout 60 sh -c 'while nft list table inet mute | grep -q \"packets 0 \"; do sleep 0.02; done'; nft delete table inet mute")
		n.lists(path+" expires", true)
	})
}

func TestTheFilterFollowsAPath(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.connectM1()
		n.filter(time.Second)
		n.takesM1()
		table := n.sh(n.self, "for v in 4 6; do nft list set inet hactl-vxlan paths-ipv${v}_addr; done")
		if strings.Contains(table, "elements") {
			n.Errorf("an announced path is learned, and would outlast its node:\n%s", table)
		}
		n.Log("without a detour, the pings end")
		n.lists(" expires", false)

		path := detours["AsymmetricRoute"](n)
		n.datagram(n.lan, "[$POD]:7", "dropped")
		n.lists(path+" expires", true)
		n.takesM1()
	})
}

// echo sends an ICMP echo request or reply to the pod.
func (n *flannelNode) echo(from *link, reply bool, data []byte) {
	network, kinds := "ip4:1", map[bool]icmp.Type{false: ipv4.ICMPTypeEcho, true: ipv4.ICMPTypeEchoReply}
	if n.names.Replace("$IP") == "ip6" {
		network, kinds = "ip6:58", map[bool]icmp.Type{false: ipv6.ICMPTypeEchoRequest, true: ipv6.ICMPTypeEchoReply}
	}
	message := must.Get((&icmp.Message{Type: kinds[reply], Body: &icmp.Echo{Data: data}}).Marshal(nil))(n.T)
	must.Do(n.T, from.within(func() error {
		c, err := net.Dial(network, n.names.Replace("$POD"))
		if err != nil {
			return err
		}
		_, err = c.Write(message)
		return errors.Join(err, c.Close())
	}))
}

var secret = regexp.MustCompile(`([0-9a-f:]+) expires`)

func TestPingsOpenNothingToStrangers(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.connectM1()
		n.filter(time.Second)
		n.refuses(n.wan, "$OTHER")
		drops := 1
		isDropped := func(send func()) {
			n.Helper()
			send()
			drops++
			n.lists(fmt.Sprintf("packets %d ", drops), true)
		}
		request := func() { n.echo(n.wan, false, nil) }
		isDropped(request) // it would reach the pod
		n.sh(n.wan, n.fill("ip route replace $POD dev vx src $INNER hoplimit 1"))
		isDropped(func() { n.datagram(n.wan, "[$POD]:7", "no ping") })
		isDropped(func() { n.echo(n.wan, true, make([]byte, 16)) }) // a wrong secret
		n.sh(n.wan, `ip neigh replace $POD lladdr 02:00:00:00:00:09 dev vx; bridge fdb add 02:00:00:00:00:09 dev vx self permanent dst $NODE`)
		isDropped(request) // not for the device
		n.refuses(n.wan, "$OTHER")

		n.Log("the mutant knows a secret")
		testwait.Until(n, "the stranger's path", waitLimit, func() bool {
			for _, m := range secret.FindAllStringSubmatch(n.sh(n.self, "nft list set inet hactl-vxlan secrets"), -1) {
				n.echo(n.wan, true, netip.MustParseAddr(m[1]).AsSlice())
			}
			return n.fate(n.wan) == nil
		})
	})
}
