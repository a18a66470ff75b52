package mesh

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/test/must"
)

// caller is a connection with a chosen remote address.
type caller struct {
	net.Conn
	from   string
	closed bool
}

func (c *caller) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.from))
}
func (c *caller) Close() error { c.closed = true; return nil }
func (c *caller) Read(p []byte) (int, error) {
	return len(p), nil
}

func TestUnknownAddressesDoNotCrowdOutPeers(t *testing.T) {
	d := &limiter{peers: map[netip.Addr]bool{netip.MustParseAddr("10.0.0.1"): true}}
	call := func(from string) (*caller, *limitedConn) {
		c := &caller{from: from}
		return c, d.add(c)
	}
	peer, _ := call("10.0.0.1:1")
	first, _ := call("10.0.0.9:1")
	for i := range 3 * maxUnknown {
		call(fmt.Sprintf("10.1.0.%d:1", i))
	}
	if peer.closed || !first.closed || len(d.conns) != maxUnknown+1 {
		t.Errorf("peer ended %v, first unknown one ended %v, %d connections", peer.closed, first.closed, len(d.conns))
	}
	one, _ := call("10.0.0.8:1")
	for range maxPerAddress {
		call("10.0.0.8:2")
	}
	if !one.closed || peer.closed {
		t.Error("one address may open more than maxPerAddress connections")
	}
	for range maxPerAddress {
		call("10.0.0.1:2")
	}
	if !peer.closed {
		t.Error("a peer may open more than maxPerAddress connections")
	}
	_, g := call("10.0.0.7:1")
	n, err := io.Copy(io.Discard, g)
	if n != maxStream || !errors.Is(err, errTooLong) {
		t.Errorf("read %d bytes, %v", n, err)
	}
	before := len(d.conns)
	if err := g.Close(); err != nil || len(d.conns) != before-1 {
		t.Errorf("%v; %d connections, were %d", err, len(d.conns), before)
	}
}

// node is a running memberlist at a loopback address.
func node(t *testing.T, name, bind string, peers ...string) *memberlist.Memberlist {
	t.Helper()
	return nodeWith(t, Config{Name: name, Bind: bind, Peers: peers, OnWarning: func() {}})
}

// nodeWith is like node, with the caller's parts of the configuration.
func nodeWith(t *testing.T, c Config) *memberlist.Memberlist {
	t.Helper()
	c.Cluster, c.Key, c.PushPullEvery, c.Logger = "prod", make([]byte, 32), time.Minute, logging.Discard()
	lib := must.Get(c.MemberlistConfig())(t)
	m := must.Get(memberlist.Create(lib))(t)
	t.Cleanup(func() { _ = m.Shutdown() })
	return m
}

// Clients without the key send as much as they can, and keep their connections open.
func TestClientsWithoutTheKeyDoNotFillTheMemory(t *testing.T) {
	const callers, size, limit = 100, 600 << 10, 16 << 20
	bind, other := "127.77.18.1:7946", "127.77.18.2:7946"
	node(t, "m1", bind, other)
	used := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	head := append([]byte{244, 4}, "prod"...) // the label's header, then an encrypted message of 19 MiB
	head = binary.BigEndian.AppendUint32(append(head, 10), 19<<20)
	body := make([]byte, size)
	before := used()
	var wg sync.WaitGroup
	for range callers {
		conn := must.Get(net.Dial("tcp", bind))(t)
		defer conn.Close()
		wg.Go(func() {
			_, _ = conn.Write(head) // the other side may have closed it
			_, _ = conn.Write(body)
		})
	}
	wg.Wait()
	if now := used(); now > before+limit {
		t.Errorf("%d clients fill %d MiB", callers, (now-before)>>20)
	}
	if n, err := node(t, "m2", other, bind).Join([]string{bind}); n != 1 {
		t.Errorf("a peer cannot connect: %v", err)
	}
}
