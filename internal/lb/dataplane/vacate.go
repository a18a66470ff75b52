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

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	vacateEvery   = 3 * time.Millisecond
	minVacateTime = 200 * time.Millisecond // handshakes that are under way end meanwhile
	// MaxVacateTime is how long Vacate looks for a pause in which to close a connection.
	MaxVacateTime = 5 * time.Second
)

func (e *Engine) isVirtual(fd int32) bool {
	return len(e.cfg.Virtual) > 0 && slices.Contains(e.cfg.Virtual, localAddress(fd))
}

// pick returns the next target for c, or nil. A home that is slow gets only its share: c would wait there, be replayed, and
// have added to its load.
func (l *loop) pick(c *conn) *Target {
	if c.virtual && len(c.tried) == 0 {
		if t := l.eng.cfg.Home(); t != nil && !t.isSlow(time.Now()) {
			return t
		}
	}
	return l.eng.cfg.Router.Pick(c.tried)
}

// Vacate prepares Config.Virtual for moving to another machine. The listeners ignore new clients until ctx
// ends, so that their SYN can still reach the other machine. While awaited returns a target that
// has some of the connections, Vacate waits for that target to end them. Then it closes each one that is
// left between an answer and the next request, as far as that can be guessed. When there is none, it
// tells done how many it has closed. It returns when ctx ends.
func (e *Engine) Vacate(ctx context.Context, awaited func() *Target, done func(closed int64)) error {
	admit, err := e.ignoreVirtual()
	defer admit()
	if err != nil {
		return err
	}
	began := time.Now()
	var closed atomic.Int64
	for closing := began; sleep.For(ctx, vacateEvery); {
		if t := awaited(); t != nil && e.countVirtual(func(_ *loop, c *conn) bool { return c.target == t }) > 0 {
			closing = time.Now()
			continue
		}
		passed := time.Since(closing)
		left := e.countVirtual(func(l *loop, c *conn) bool {
			if !l.mayClose(c, passed) {
				return true
			}
			l.close(c, false)
			closed.Add(1)
			return false
		})
		if left == 0 && time.Since(began) >= minVacateTime {
			done(closed.Load())
			break
		}
	}
	<-ctx.Done()
	return nil
}

// ResetVirtual resets the connections at Config.Virtual, even if it fails, and returns how many there were.
// Their clients reconnect at once, and would hang when the addresses go. So new ones are ignored for hold.
func (e *Engine) ResetVirtual(hold time.Duration) (int64, error) {
	admit, err := e.ignoreVirtual()
	defer time.AfterFunc(hold, admit)
	return e.countVirtual(func(l *loop, c *conn) bool { l.close(c, true); return true }), err
}

// Clients has the clients' addresses and ports, by the address and port to which they are connected.
type Clients map[netip.AddrPort][]netip.AddrPort

// VirtualClients returns the connections at Config.Virtual that are older than age.
func (e *Engine) VirtualClients(age time.Duration) Clients {
	var mu sync.Mutex
	all := Clients{}
	e.countVirtual(func(l *loop, c *conn) bool {
		if int64(l.tick()-c.born)*tickMS < age.Milliseconds() {
			return false
		}
		peer, err := unix.Getpeername(int(c.client.fd))
		if err == nil { // otherwise the client has reset it
			server := localAddress(c.client.fd)
			mu.Lock()
			defer mu.Unlock()
			all[server] = append(all[server], addrPort(peer))
		}
		return err == nil
	})
	return all
}

// ignoreVirtual makes the listeners of Config.Virtual ignore new clients, until each caller has called admit.
func (e *Engine) ignoreVirtual() (admit func(), err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	listeners, err := e.virtualListeners()
	for _, fd := range listeners {
		err = errors.Join(err, ignoreClients(fd, true))
	}
	if err != nil {
		err = fmt.Errorf("hold back new clients: %w", err)
	}
	e.ignoring++
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.ignoring--
		for _, fd := range listeners {
			_ = ignoreClients(fd, e.ignoring > 0)
			_ = unix.Close(fd)
		}
	}, err
}

// virtualListeners returns duplicates, which stay valid if the engine stops accepting. The caller holds mu.
func (e *Engine) virtualListeners() (fds []int, err error) {
	for _, fd := range e.listenerFDs() {
		if e.isVirtual(fd) {
			dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
			if err != nil {
				return fds, err
			}
			fds = append(fds, dup)
		}
	}
	return fds, nil
}

// countVirtual calls f for each connection at Config.Virtual, in its loop, and counts how often it is true.
func (e *Engine) countVirtual(f func(*loop, *conn) bool) int64 {
	var n atomic.Int64
	e.call(func(l *loop) {
		for _, c := range l.conns {
			if c.state != stFree && c.virtual && f(l, c) {
				n.Add(1)
			}
		}
	})
	return n.Load()
}

// mayClose reports whether this is a good moment to close c, or the last one.
func (l *loop) mayClose(c *conn, passed time.Duration) bool {
	var quiet time.Duration
	if rawTCPInfo(c.client.fd, l.tcpInfo) {
		quiet = time.Duration(min(l.tcpInfo.info.Last_data_recv, l.tcpInfo.info.Last_data_sent)) * time.Millisecond
	}
	if passed >= MaxVacateTime {
		return true
	}
	return betweenRequests(c.state == stStreaming && c.answered(), quiet, passed) && !rawWaiting(c.client.fd, l.buf)
}

// betweenRequests reports whether a connection that has been quiet for so long is probably between an answer and
// the next request. A long pause is the better sign that no other request is open, but busy connections
// have none, so shorter ones count as time passes. Only their beginning does: at the end comes a request.
func betweenRequests(answered bool, quiet, passed time.Duration) bool {
	pause := 5 * time.Millisecond
	switch {
	case !answered:
		return quiet >= MaxVacateTime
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
		return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, linux.IPV6_MINHOPCOUNT, least)
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_IP, linux.IP_MINTTL, least)
}

// localAddress is invalid for a unix socket.
func localAddress(fd int32) netip.AddrPort {
	sa, _ := unix.Getsockname(int(fd))
	return addrPort(sa)
}

func addrPort(sa unix.Sockaddr) netip.AddrPort {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(sa.Addr), uint16(sa.Port))
	}
	return netip.AddrPort{}
}
