//go:build faults

package pods

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestOnlyTheNodeAndItsPodsAreDiverted(t *testing.T) {
	onNodes(t, func(n *node) {
		early := n.reaches(n.pod, "m2")
		n.start()
		n.echoes(n.reaches(n.self, "balancer"))
		c := n.reaches(n.pod, "balancer")
		n.echoes(c)

		fmt.Fprintln(c, "last")
		must.Do(n.T, c.CloseWrite())
		if rest, err := io.ReadAll(c); err != nil || string(rest) != "last\n" {
			n.Errorf("after a half-close: %q, %v", rest, err)
		}
		c = n.reaches(n.pod, "balancer")
		fmt.Fprintln(c, "reset") // as when the balancer ejects a server
		n.isReset(c)
		fmt.Fprintln(early, "its client connects again, and is then protected")
		n.isReset(early)

		n.sh(n.self, "nft add rule $IP kube-proxy post iifname lan masquerade")
		n.sh(n.lan, "ip addr add $OTHER/$BITS dev eth0; ip route add $SERVICE via $NODE src $OTHER")
		n.reaches(n.lan, "m2") // another machine that routes the Service through this one
		if ports := n.sh(n.self, "ss -Hltn"); strings.Count(ports, "\n") != 1 {
			n.Errorf("more than the balancer listens on the node:\n%s", ports)
		}

		// The mutant takes every machine for a pod.
		n.suspend()
		n.settings = "$OTHER/16 1h"
		n.start()
		n.reaches(n.lan, "balancer")
	})
}

// Calico applies a pod's egress policy in the hooks forward and input, kube-network-policies in postrouting.
const policy = `nft -f - <<END
table inet netpol {
	set allowed { typeof $IP daddr . tcp dport; elements = { %s }; }
	set refused { typeof $IP daddr . tcp dport; flags dynamic; }
	chain frompod { $IP saddr $POD meta l4proto tcp ct state new jump judge; }
	chain judge { $IP daddr . tcp dport @allowed accept; add @refused { $IP daddr . tcp dport } counter drop; }
%s
}
END`

func TestPoliciesSeeAnAPIServer(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		n.greet(n.self, "[$NODE]:7443", "balancer")
		denied := func() bool {
			ctx, cancel := context.WithCancel(n.Context())
			defer cancel()
			connected := make(chan error, 1)
			go func() { _, _, err := n.dial(ctx, n.pod); connected <- err }()
			testwait.For(n, "a verdict", waitLimit, func() error {
				if len(connected) == 0 && strings.Contains(n.sh(n.self, "nft list table inet netpol"), "packets 0 ") {
					return errors.New("none")
				}
				return nil
			})
			cancel()
			err := <-connected
			return errors.Is(err, context.Canceled)
		}
		// respected reports whether a policy for the masters lets the pod through, and an empty one does not.
		respected := func(hooks ...string) bool {
			chains := ""
			for _, hook := range hooks {
				chains += fmt.Sprintf("chain on-%[1]s { type filter hook %[1]s priority 95; jump frompod; }\n", hook)
			}
			// Both ports: if a denied SYN is repeated before it is cancelled, the pod moves on to the other.
			n.sh(n.self, fmt.Sprintf(policy, "$M1 . 6444, $M2 . 6444, $M1 . 6443, $M2 . 6443", chains))
			defer n.sh(n.self, "nft delete table inet netpol")
			if denied() {
				return false
			}
			n.sh(n.self, "nft flush set inet netpol allowed")
			return denied()
		}
		if !respected("postrouting") || !respected("forward", "input") {
			n.Error("a policy is not respected")
		}
		n.reaches(n.pod, "balancer")

		// The mutant addresses connections to the node's balancer.
		n.sh(n.self, `nft 'add table $IP mutant; add chain $IP mutant pre { type nat hook prerouting priority -115; }'
			nft 'add rule $IP mutant pre tcp dport 443 dnat to [$NODE]:7443'`)
		if respected("postrouting") || respected("forward", "input") {
			n.Error("the mutant is not caught")
		}
	})
}

// allow replaces the pod's policy, which is judged in a hook.
func (n *node) allow(hook, destinations string) {
	n.Helper()
	n.sh(n.self, "nft 'add table inet netpol; delete table inet netpol'\n"+
		fmt.Sprintf(policy, destinations, "chain on { type filter hook "+hook+" priority 95; jump frompod; }"))
}

// dropped returns how many packets the policy has dropped.
func (n *node) dropped() (packets int) {
	n.Helper()
	_, counter, _ := strings.Cut(n.sh(n.self, "nft list chain inet netpol judge"), "counter packets")
	must.Get(fmt.Sscan(counter, &packets))(n.T)
	return packets
}

// reachesAtOnce is like reaches, and no packet may be dropped.
func (n *node) reachesAtOnce(want string) *net.TCPConn {
	n.Helper()
	before := n.dropped()
	c := n.reaches(n.pod, want)
	if after := n.dropped(); after != before {
		n.Fatalf("%d packets were dropped:\n%s", after-before, n.sh(n.self, "nft list ruleset"))
	}
	return c
}

func TestAPolicyMayNameEitherPort(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		n.allow("postrouting", "$M1 . 6444, $M2 . 6444")
		n.sh(n.pod, "echo 40000 40000 >/proc/sys/net/ipv4/ip_local_port_range")
		for range 3 { // a port that is used again is no repeated SYN
			c := n.reachesAtOnce("balancer")
			must.Do(n.T, errors.Join(c.SetLinger(0), c.Close())) // after the client's reset, the kernel tracks the next one anew
		}
		n.sh(n.pod, "echo 41000 60000 >/proc/sys/net/ipv4/ip_local_port_range")

		n.allow("postrouting", "$M1 . 6443, $M2 . 6443")
		var several sync.WaitGroup
		for range 5 {
			several.Go(func() {
				if _, who, err := n.dial(n.Context(), n.pod); who != "balancer" {
					n.Errorf("reached %q: %v", who, err)
				}
			})
		}
		several.Wait()
		if got := n.dropped(); got < 1 || got > 5 {
			n.Errorf("%d packets of five connections were dropped", got)
		}
		c := n.reachesAtOnce("balancer")
		n.suspend()
		n.start()
		n.echoes(c)
		n.reaches(n.pod, "balancer")

		n.usable("$M2") // m1 is lost, and then the balancer
		n.addresses("$M2")
		n.reachesAtOnce("balancer")
		must.Do(n.T, n.balancer.Close())
		n.reachesAtOnce("m2")

		n.allow("forward", "$M2 . 6444") // another pod gets the address
		n.reaches(n.pod, "m2")
		n.reachesAtOnce("m2")
	})
}

// Calico's rule for a Service allows its endpoints, which another machine's balancer decides.
func TestAPolicyMayLackTheFirstServer(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		n.allow("forward", "$M2 . 6444")
		n.reaches(n.pod, "balancer")
		n.reachesAtOnce("balancer")
	})
}

func TestNoDestinationEscapesAPolicy(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		n.allow("postrouting", "$M1 . 443, $M2 . 443, $OTHER . 6443, $OTHER . 6444")
		ctx, cancel := context.WithCancel(n.Context())
		defer cancel()
		connected := make(chan error, 1)
		go func() { _, err := n.connect(ctx, n.pod); connected <- err }()
		testwait.For(n, "a verdict on both ports of both servers", waitLimit, func() error {
			if refused := n.sh(n.self, "nft list set inet netpol refused"); len(connected) == 0 && strings.Count(refused, " . 644") < 4 {
				return errors.New(refused)
			}
			return nil
		})
		cancel()
		if err := <-connected; !errors.Is(err, context.Canceled) {
			n.Fatalf("the connection ended with %v", err)
		}
		n.allow("postrouting", "$M1 . 6444, $M2 . 6444")
		n.reaches(n.pod, "balancer")
	})
}

func TestFlushesAndKills(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		c := n.reaches(n.pod, "balancer")
		n.sh(n.self, "nft flush ruleset")
		n.echoes(c)
		n.reaches(n.pod, "balancer")
		n.sh(n.self, kubeProxy+"\nip -4 rule del priority 8 || ip -6 rule del priority 8")
		n.soonReaches("balancer")

		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			c = n.reaches(n.pod, "balancer")
			must.Do(n.T, n.daemon.Process.Signal(signal))
			if err := n.daemon.Wait(); err != nil && signal == syscall.SIGTERM {
				n.Fatal(err)
			}
			n.isReset(c) // a watch sends nothing, so it must be told
			n.reaches(n.pod, "m2")
			if signal == syscall.SIGKILL {
				n.start()
			}
		}
		if left := n.sh(n.self, "nft list tables; ip link; ip -4 rule; ip -6 rule"); strings.Contains(left, name) || strings.Contains(left, "fwmark") {
			n.Errorf("something is left:\n%s", left)
		}

		// The mutant's table has no owner: it outlives the process, and is flushed.
		n.start()
		n.sh(n.self, "nft list table $IP hactl-pods | sed '1s/hactl-pods/mutant/; /flags owner/d' | nft -f -")
		must.Do(n.T, n.daemon.Process.Signal(syscall.SIGTERM))
		must.Do(n.T, n.daemon.Wait())
		n.reaches(n.pod, "m1")
		if left := n.sh(n.self, "nft flush ruleset; nft list tables"); left != "" {
			n.Errorf("the mutant is not caught:\n%s", left)
		}
	})
}

func TestARestartGoesUnnoticed(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		var idle []net.Conn
		for range perMessage/2 + 1 {
			idle = append(idle, n.reaches(n.pod, "balancer"))
		}
		busy, sent := n.reaches(n.self, "balancer"), make(chan int, 1)
		writing, stop := context.WithCancel(n.Context())
		defer stop()
		go func() {
			i := 0
			for ; sleep.For(writing, time.Millisecond); i++ {
				fmt.Fprintln(busy, i)
			}
			_ = busy.CloseWrite()
			sent <- i
		}()
		for range 2 {
			n.suspend()
			n.sh(n.self, "nft flush ruleset\n"+kubeProxy)
			meanwhile := must.Get(n.connect(n.Context(), n.pod))(n.T)
			n.start()
			var who string
			if _, err := fmt.Fscanln(meanwhile, &who); who != "balancer" {
				n.Fatalf("a connection from the meantime reached %q: %v", who, err)
			}
		}
		stop()
		var want strings.Builder
		for i := range <-sent {
			fmt.Fprintln(&want, i)
		}
		if got, err := io.ReadAll(busy); err != nil || string(got) != want.String() {
			n.Errorf("%d of %d bytes came back: %v", len(got), want.Len(), err)
		}
		for _, c := range idle {
			n.echoes(c)
		}

		must.Do(n.T, n.daemon.Process.Kill()) // systemd still has the parcel
		n.isReset(idle[0])
	})
}

func TestARestartThatNeverEnds(t *testing.T) {
	onNodes(t, func(n *node) {
		n.settings = "$PODS 500ms"
		n.start()
		deaf := n.reaches(n.pod, "balancer")
		testwait.For(n, "full buffers", waitLimit, func() error {
			_ = deaf.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
			if _, err := deaf.Write(bytes.Repeat([]byte(strings.Repeat("x", 1023)+"\n"), 16<<10)); err == nil {
				return errors.New("there is room")
			}
			return nil
		})
		n.suspend()
		testwait.For(n, "the service proxy to take over", waitLimit, func() error {
			c, err := n.connect(n.Context(), n.pod)
			if err == nil {
				_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond)) // an early one waits for the successor
				_, err = c.Read(make([]byte, 1))
			}
			return err
		})
		n.reaches(n.pod, "m2")
		n.start()
		n.reaches(n.pod, "balancer")
	})
}

func TestARefusalIsReportedAndRepaired(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		n.sh(n.self, "ip link del hactl-pods")
		n.notified("STATUS=" + failed)
		n.reaches(n.pod, "m2")
		n.notified("STATUS=through the balancer")
		n.reaches(n.pod, "balancer")
	})
}

func TestAMasterIsLostAndThenTheBalancer(t *testing.T) {
	onNodes(t, func(n *node) {
		n.start()
		c := n.reaches(n.pod, "balancer")
		n.sh(n.lan, "ip addr flush dev eth0 scope global; ip addr add $M2/$BITS dev eth0")
		n.reaches(n.pod, "balancer") // nobody has noticed yet
		n.usable("$M2")
		n.addresses("$M2")
		n.echoes(c)

		n.status.Store(nil) // it hangs, and its socket still accepts
		n.soonReaches("m2")
		n.usable("$M2")
		n.soonReaches("balancer")
		must.Do(n.T, n.balancer.Close())
		n.reaches(n.pod, "m2")
	})
}
