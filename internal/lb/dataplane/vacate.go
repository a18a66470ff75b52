package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	vacateEvery = 3 * time.Millisecond
	vacateLeast = 50 * time.Millisecond // handshakes that are under way end meanwhile
	// VacateMost is how long Vacate waits for the answers to requests.
	VacateMost = 5 * time.Second
)

// Vacate prepares addresses for moving to another machine. Their listeners ignore new clients until ctx
// ends, so that these repeat their SYN after a second and reach the other machine. Each of their
// connections is closed between an answer and the next request. Vacate calls done when none is left,
// and returns when ctx ends.
func (e *Engine) Vacate(ctx context.Context, addresses []netip.AddrPort, done func()) error {
	listeners, err := e.listenersAt(addresses)
	for _, fd := range listeners {
		defer func() { _ = ignoreClients(fd, false); _ = unix.Close(fd) }()
		err = errors.Join(err, ignoreClients(fd, true))
	}
	if err != nil {
		return fmt.Errorf("hold back new clients: %w", err)
	}
	known := make([]map[[2]uint32]bool, len(e.loops)) // by slot and generation: is it at one of addresses?
	for i := range known {
		known[i] = map[[2]uint32]bool{}
	}
	for began := time.Now(); sleep.For(ctx, vacateEvery); {
		var left atomic.Int64
		var wg sync.WaitGroup
		passed := time.Since(began)
		for i, l := range e.loops {
			wg.Add(1)
			if !l.post(func(l *loop) { defer wg.Done(); left.Add(l.vacate(addresses, known[i], passed)) }) {
				wg.Done()
			}
		}
		wg.Wait()
		if left.Load() == 0 && passed >= vacateLeast {
			done()
			break
		}
	}
	<-ctx.Done()
	return nil
}

// listenersAt returns duplicates, which stay valid if the engine stops accepting.
func (e *Engine) listenersAt(addresses []netip.AddrPort) (fds []int, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, fd := range e.listenerFDs() {
		if slices.Contains(addresses, localAddress(fd)) {
			dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
			if err != nil {
				return fds, err
			}
			fds = append(fds, dup)
		}
	}
	return fds, nil
}

// vacate closes the connections at addresses that can be closed now, and returns how many are left.
func (l *loop) vacate(addresses []netip.AddrPort, known map[[2]uint32]bool, passed time.Duration) (left int64) {
	for _, c := range l.conns {
		if c.state == stFree {
			continue
		}
		fd, id := c.client.fd, [2]uint32{c.slot, c.gen}
		there, seen := known[id]
		if !seen {
			there = slices.Contains(addresses, localAddress(fd))
			if known[id] = there; there {
				_ = ignoreClients(int(fd), false) // it may have inherited that from its listener
			}
		}
		if !there {
			continue
		}
		var quiet time.Duration
		if rawTCPInfo(fd, l.tcpInfo) {
			quiet = time.Duration(min(l.tcpInfo.info.Last_data_recv, l.tcpInfo.info.Last_data_sent)) * time.Millisecond
		}
		if passed >= VacateMost || between(c.state == stStreaming && c.answered(), quiet, passed) && !rawWaiting(fd, l.buf) {
			l.close(c, false)
		} else {
			left++
		}
	}
	return left
}

// between reports whether a connection that has been quiet for so long is probably between an answer and
// the next request. A long pause is the better sign that no other request is open, but busy connections
// have none, so shorter ones count as time passes. Only their beginning does: at the end comes a request.
func between(answered bool, quiet, passed time.Duration) bool {
	pause := 5 * time.Millisecond
	switch {
	case !answered:
		return quiet >= VacateMost
	case quiet >= 200*time.Millisecond:
		return true
	case passed < 250*time.Millisecond:
		pause = 100 * time.Millisecond
	case passed < 500*time.Millisecond:
		pause = 25 * time.Millisecond
	}
	return quiet >= pause && quiet <= pause+3*vacateEvery
}

// ignoreClients makes a TCP socket drop what arrives, without an answer, by demanding a TTL that hardly any
// client uses. Unlike a packet filter, that needs no privilege.
func ignoreClients(fd int, ignore bool) error {
	least := 0
	if ignore {
		least = 255
	}
	if localAddress(int32(fd)).Addr().Is6() {
		return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MINHOPCOUNT, least)
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MINTTL, least)
}

// localAddress is invalid for a unix socket.
func localAddress(fd int32) netip.AddrPort {
	sa, _ := unix.Getsockname(int(fd))
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(sa.Addr), uint16(sa.Port))
	}
	return netip.AddrPort{}
}
