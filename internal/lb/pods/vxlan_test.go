//go:build faults

package pods

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// flannelNode is a node with flannel's device on the interface lan, and a second interface, wan. Other machines are
// VXLAN devices at the far end of either, which know all that a node knows.
type flannelNode struct {
	*node
	wan     *link
	file    string
	options string // of the devices
	arrived sync.Map
}

// The private address of a node behind a NAT, and the addresses of another node's flannel and of this node's.
var privateAddresses = map[string][]string{
	"ip":  {"$PRIVATE", "10.0.0.7", "$INNER", "10.244.1.0", "$FLANNEL", "10.244.0.0"},
	"ip6": {"$PRIVATE", "fd00:1::7", "$INNER", "fd00:244:0:1::", "$FLANNEL", "fd00:244::"},
}

func onFlannelNodes(t *testing.T, test func(*flannelNode)) {
	onNodes(t, func(plain *node) {
		n := &flannelNode{node: plain, wan: &link{}, file: filepath.Join(plain.TempDir(), "senders"), options: "id 1 dstport 8472"}
		must.Do(n.T, onThread(func() (err error) { n.wan.inside, err = netns.New(); return err }))
		n.sh(n.wan, "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad")
		n.sh(n.self, fmt.Sprintf(`ip link add wan up address 02:00:00:00:00:02 type veth peer name eth0 netns /proc/%d/fd/%d
			echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter`, os.Getpid(), n.wan.inside))
		n.sh(n.wan, "ip link set eth0 up; ip route add $NODE dev eth0; ip neigh add $NODE lladdr 02:00:00:00:00:02 dev eth0")
		n.sh(n.lan, "ip addr add $OTHER/$BITS dev eth0")
		n.awaitLinks(n.self, n.lan, n.wan)
		var pod net.PacketConn
		must.Do(n.T, n.pod.within(func() (err error) { pod, err = net.ListenPacket("udp", n.names.Replace("[$POD]:7")); return err }))
		go func() {
			text := make([]byte, 100)
			for size, _, err := pod.ReadFrom(text); err == nil; size, _, err = pod.ReadFrom(text) {
				n.arrived.Store(string(text[:size]), true)
			}
		}()
		n.publish()
		n.Setenv(sendersEnv, n.file)
		test(n)
	})
}

func (n *flannelNode) fill(text string) string {
	return strings.NewReplacer(privateAddresses[n.names.Replace("$IP")]...).Replace(text)
}

func (n *flannelNode) publish(unannounced ...string) {
	all := []string{}
	for _, a := range unannounced {
		all = append(all, n.names.Replace(n.fill(a)))
	}
	must.Do(n.T, atomicfile.Write(n.file, must.Get(json.Marshal(all))(n.T), 0o644))
}

// flannel creates a device as flannel does, and announce tells it a node.
func (n *flannelNode) flannel(name string) {
	n.sh(n.self, "ip link add "+name+" up address 02:00:00:00:00:01 type vxlan local $NODE dev lan nolearning "+n.options)
}

func (n *flannelNode) announce(device, master string) {
	n.sh(n.self, fmt.Sprintf("bridge fdb add 02:00:00:00:00:1%s dev %s self permanent dst %s", strings.TrimPrefix(master, "$M"), device, master))
}

var counters = regexp.MustCompile(`counter packets \d+`)

func (n *flannelNode) dropped() string {
	return fmt.Sprint(counters.FindAllString(n.sh(n.self, "nft list table inet hactl-vxlan 2>&1 || true"), -1))
}

// send sends a datagram to the pod, inside VXLAN from an address. It returns an error once the filter has counted it.
func (n *flannelNode) send(from *link, address string) error {
	n.Helper()
	n.sh(from, n.fill(`ip link del vx 2>/dev/null || true; ip addr add `+address+` dev eth0 $NODAD 2>/dev/null || true
		ip link add vx up type vxlan local `+address+` dev eth0 nolearning `+n.options+`
		bridge fdb add 02:00:00:00:00:01 dev vx self permanent dst $NODE
		ip addr add $INNER dev vx $NODAD; ip route add $POD dev vx src $INNER; ip neigh add $POD lladdr 02:00:00:00:00:01 dev vx`))
	return n.fate(from)
}

// fate is send, for a machine that has its device.
func (n *flannelNode) fate(from *link) error {
	n.Helper()
	before, token := n.dropped(), rand.Text()
	n.datagram(from, "[$POD]:7", token)
	var verdict error
	testwait.For(n, "the fate of a datagram", waitLimit, func() error {
		if _, ok := n.arrived.Load(token); ok {
			return nil
		}
		// The counters also change when the rules are written, but are zero then.
		if now := n.dropped(); now != before && strings.ContainsAny(now, "123456789") {
			verdict = errors.New("dropped")
			return nil
		}
		return errors.New(n.sh(n.self, "nft list ruleset"))
	})
	return verdict
}

func (n *flannelNode) datagram(from *link, to, text string) {
	must.Do(n.T, from.within(func() error {
		c, err := net.Dial("udp", n.names.Replace(to))
		if err != nil {
			return err
		}
		_, err = c.Write([]byte(text))
		return errors.Join(err, c.Close())
	}))
}

func (n *flannelNode) takes(from *link, address string) {
	n.Helper()
	if n.send(from, address) != nil {
		n.Fatalf("VXLAN from %s is dropped:\n%s", address, n.sh(n.self, "nft list table inet hactl-vxlan"))
	}
}

func (n *flannelNode) refuses(from *link, address string) {
	n.Helper()
	if n.send(from, address) == nil {
		n.Fatalf("VXLAN from %s reaches the pod:\n%s", address, n.sh(n.self, "nft list ruleset"))
	}
}

// lists waits until the table has the words, or with want false, until it lacks them.
func (n *flannelNode) lists(words string, want bool) {
	n.Helper()
	words = n.names.Replace(n.fill(words))
	testwait.For(n, fmt.Sprintf("%q in the table: %v", words, want), waitLimit, func() error {
		if table := n.sh(n.self, "nft list table inet hactl-vxlan 2>&1 || true"); strings.Contains(table, words) != want {
			return errors.New(table)
		}
		return nil
	})
}

func TestOnlyNodesSendVXLAN(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.start() // as at a boot, before flannel; this process only reads after an event
		n.flannel("flannel.1")
		n.lists("udp dport 8472", true)
		n.refuses(n.lan, "$M1")
		n.announce("flannel.1", "$M1")
		n.lists("$M1", true)
		n.takes(n.lan, "$M1")
		n.refuses(n.lan, "$OTHER")
		n.refuses(n.wan, "$M1") // a node's address on another interface

		n.Log("a node behind the same NAT, and its address from the Internet")
		n.sh(n.self, "ip route replace default via $M2 dev wan onlink")
		n.refuses(n.lan, "$PRIVATE")
		n.publish("$PRIVATE")
		n.announce("flannel.1", "$M2")
		n.lists("$PRIVATE", true)
		n.takes(n.lan, "$PRIVATE")
		n.refuses(n.wan, "$PRIVATE")

		n.Log("a firewall is reloaded, and its own rules count, too")
		n.sh(n.self, `nft flush ruleset; nft 'add table inet firewall; add chain inet firewall in { type filter hook input priority -20; }
			add rule inet firewall in udp dport 8472 accept'`)
		n.takes(n.lan, "$M1")
		n.refuses(n.lan, "$OTHER")

		n.Log("a node is deleted")
		n.sh(n.self, "bridge fdb del 02:00:00:00:00:11 dev flannel.1 self dst $M1")
		testwait.For(n, "a second reading", waitLimit, func() error {
			n.sh(n.self, "ip link set flannel.1 alias "+rand.Text())
			if n.send(n.lan, "$M1") == nil {
				return errors.New("it is still admitted")
			}
			return nil
		})

		n.Log("the filter ends with its process") // which is also the mutant without a filter
		must.Do(n.T, n.daemon.Process.Signal(syscall.SIGKILL))
		n.lists("chain input", false)
		n.takes(n.lan, "$OTHER")
		n.takes(n.wan, "$M1")
	})
}

// Either interface may answer ARP for the node's address, as with a cable and Wi-Fi.
func TestASecondInterfaceInTheSubnetTakesVXLAN(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.sh(n.self, "ip addr add $M2/$BITS dev wan noprefixroute")
		n.flannel("flannel.1")
		n.announce("flannel.1", "$M1")
		n.start()
		n.lists("udp dport 8472", true)
		n.takes(n.wan, "$M1")
		n.refuses(n.wan, "$OTHER")
		if sources, err := VXLANSources(); err != nil || len(sources) != 1 || sources[0].String() != n.names.Replace("$NODE") {
			n.Errorf("flannel sends from %v: %v", sources, err)
		}
	})
}

// With two uplinks to two routers, a node's packets arrive on either.
func TestEachUplinkOfARouteTakesVXLAN(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.sh(n.self, n.fill("ip route add $PRIVATE nexthop via $M1 dev lan nexthop via $M2 dev wan onlink"))
		n.flannel("flannel.1")
		n.publish("$PRIVATE")
		n.start()
		n.lists("udp dport 8472", true)
		n.takes(n.lan, "$PRIVATE")
		n.takes(n.wan, "$PRIVATE")
		n.refuses(n.wan, "$OTHER")

		n.Log("one uplink fails")
		n.sh(n.self, n.fill("ip route del $PRIVATE; ip route add $PRIVATE via $M2 dev wan onlink"))
		for i := range 3 { // a reading for each
			other := fmt.Sprint(n.fill("$PRIVATE"), i)
			n.sh(n.self, fmt.Sprintf("bridge fdb add 02:00:00:00:00:2%d dev flannel.1 self permanent dst %s", i, other))
			n.lists(other, true)
		}
		n.takes(n.wan, "$PRIVATE")
	})
}

// A fabric may give a node only a default route, but so do two routers to the Internet.
func TestADefaultRouteTakesOnlyAnnouncedVXLAN(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.sh(n.self, "ip route replace default nexthop via $M1 dev lan nexthop via $M2 dev wan onlink")
		n.flannel("flannel.1")
		n.publish("$PRIVATE")
		n.start()
		n.lists("udp dport 8472", true)
		n.refuses(n.wan, "$PRIVATE")
		n.sh(n.self, n.fill("bridge fdb add 02:00:00:00:00:17 dev flannel.1 self permanent dst $PRIVATE"))
		n.lists(`"wan" . $PRIVATE`, true)
		n.takes(n.wan, "$PRIVATE")
	})
}

func TestOtherTrafficPassesTheFilter(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.options = "id 70000 dstport 4789" // a patched backend
		n.flannel("flannel-v6.7")
		n.announce("flannel-v6.7", "$M1")
		n.start()
		n.takes(n.lan, "$M1")
		n.refuses(n.lan, "$OTHER")
		for i, options := range []string{"id 2 dstport 4789", "id 70000 dstport 8472"} {
			n.options = options
			n.flannel(fmt.Sprint("own", i))
			n.takes(n.lan, "$OTHER")
		}

		before := n.dropped()
		n.datagram(n.lan, "[$NODE]:4789", "hactl probe 1") // from a machine that is about to join
		n.takes(n.lan, "$OTHER")
		if n.dropped() != before {
			n.Error("a probe of the port is dropped")
		}

		n.datagram(n.pod, "[$M1]:4789", "masquerading would give this a node's address")
		testwait.For(n, "a pod's datagram to be dropped", waitLimit, func() error {
			if forward := n.sh(n.self, "nft list chain inet hactl-vxlan forward"); !strings.Contains(forward, "packets 1 ") {
				return errors.New(forward)
			}
			return nil
		})

		n.sh(n.self, "ip link del flannel-v6.7")
		n.lists("udp dport", false)
	})
}

// A node of a large cluster is upgraded, in which the Service is left to kube-proxy.
func TestTheFilterBeginsWithoutALoss(t *testing.T) {
	onFlannelNodes(t, func(n *flannelNode) {
		n.flannel("flannel.1")
		var nodes strings.Builder
		next := netip.MustParseAddr(n.fill("$PRIVATE"))
		for i := range 5000 {
			next = next.Next()
			fmt.Fprintf(&nodes, "fdb add 02:00:00:01:%02x:%02x dev flannel.1 self permanent dst %s\n", i>>8, i&255, next)
		}
		batch := filepath.Join(n.TempDir(), "batch")
		must.Do(n.T, errors.Join(os.WriteFile(batch, []byte(nodes.String()), 0o600), os.Remove(n.file)))
		n.sh(n.self, "bridge -batch "+batch)
		n.announce("flannel.1", "$M1")

		ctx, stop := context.WithCancel(n.Context())
		var running sync.WaitGroup
		running.Go(func() { Run(ctx, Config{VXLANSenders: n.file, Logger: slog.Default(), rereadEvery: time.Second}) })
		n.lists("chain input", true)
		n.takes(n.lan, "$PRIVATE") // the masters have published nothing yet
		running.Go(func() {
			for ctx.Err() == nil {
				n.datagram(n.lan, "[$POD]:7", "traffic")
				time.Sleep(time.Millisecond)
			}
		})
		n.publish("$PRIVATE")
		n.lists("udp dport 8472", true)
		n.lists(next.String(), true)
		if dropped := n.dropped(); strings.ContainsAny(dropped, "123456789") {
			n.Errorf("a node's traffic was dropped: %s", dropped)
		}

		n.publish("nonsense") // a filter that cannot follow the cluster would lock new nodes out
		n.lists("udp dport", false)
		n.publish("$PRIVATE")
		n.lists("udp dport 8472", true)
		stop()
		running.Wait()
		if tables := n.sh(n.self, "nft list tables"); strings.Contains(tables, "hactl") {
			n.Errorf("something is left:\n%s", tables)
		}
	})
}
