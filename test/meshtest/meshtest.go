// Package meshtest helps to test nodes of a mesh. It has a network that can be cut, free
// addresses, and a log.
package meshtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// Wire is a network that can be split into two sides. With the zero value, all nodes are on the
// same side.
type Wire struct {
	mu  sync.Mutex
	cut map[string]bool // addresses on the other side
}

// Set moves exactly the nodes with the given addresses to the other side. Without addresses,
// the network is whole.
func (w *Wire) Set(addrs ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = map[string]bool{}
	for _, a := range addrs {
		w.cut[a] = true
	}
}

// apart reports whether a and b are on different sides.
func (w *Wire) apart(a, b string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[a] != w.cut[b]
}

// Plug returns the Config.Wrap of the node at the address self.
func (w *Wire) Plug(self string) func(memberlist.NodeAwareTransport) memberlist.Transport {
	return func(t memberlist.NodeAwareTransport) memberlist.Transport {
		return &plug{NodeAwareTransport: t, wire: w, self: self}
	}
}

// plug is the transport of one node.
type plug struct {
	memberlist.NodeAwareTransport
	wire *Wire
	self string
}

func (p *plug) WriteTo(b []byte, addr string) (time.Time, error) {
	return p.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (p *plug) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	if p.wire.apart(p.self, addr.Addr) {
		return time.Now(), nil // packets are lost without an error
	}
	return p.NodeAwareTransport.WriteToAddress(b, addr)
}

func (p *plug) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return p.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (p *plug) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if p.wire.apart(p.self, addr.Addr) {
		return nil, fmt.Errorf("dial %s: cut", addr.Addr)
	}
	return p.NodeAwareTransport.DialAddressTimeout(addr, timeout)
}

// FreeAddress returns a loopback address with the given port. It reserves the address until the
// test ends, by a listener on its port 7945.
func FreeAddress(tb testing.TB, port int) string {
	tb.Helper()
	for {
		ip := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
		claim, err := net.Listen("tcp", net.JoinHostPort(ip, "7945"))
		if err != nil {
			continue
		}
		tb.Cleanup(func() { _ = claim.Close() })
		return net.JoinHostPort(ip, strconv.Itoa(port))
	}
}
