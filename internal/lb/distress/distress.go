package distress

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	renewEvery    = 5 * time.Second
	forgetAfter   = 4 * renewEvery
	mostFollowers = 1 << 14 // Kubernetes allows 5,000 nodes
)

type token [16]byte

type follower struct {
	token token
	seen  time.Time
}

// Beacon is the master's end.
type Beacon struct {
	conn *net.UDPConn

	mu        sync.Mutex
	followers map[netip.AddrPort]follower
	swept     time.Time
}

// Listen returns a beacon at a UDP address, which a predecessor of the same user may still have.
func Listen(ctx context.Context, address string) (*Beacon, error) {
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		cerr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
		return errors.Join(cerr, err)
	}}
	conn, err := lc.ListenPacket(ctx, "udp", address)
	if err != nil {
		return nil, fmt.Errorf("distress calls: %w", err)
	}
	return &Beacon{conn: conn.(*net.UDPConn), followers: map[netip.AddrPort]follower{}}, nil
}

// Run records followers until ctx ends, and then closes the socket.
func (b *Beacon) Run(ctx context.Context) error {
	context.AfterFunc(ctx, func() { _ = b.conn.Close() })
	buf := make([]byte, len(token{})+1)
	for {
		n, from, err := b.conn.ReadFromUDPAddrPort(buf)
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err == nil && n == len(token{}) {
			b.record(from, token(buf), time.Now())
		}
	}
}

func (b *Beacon) record(from netip.AddrPort, t token, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.swept) >= renewEvery {
		b.swept = now
		maps.DeleteFunc(b.followers, func(_ netip.AddrPort, f follower) bool { return now.Sub(f.seen) > forgetAfter })
	}
	if _, known := b.followers[from]; known || len(b.followers) < mostFollowers {
		b.followers[from] = follower{t, now}
	}
}

// Call tells all followers. It does not wait for the network.
func (b *Beacon) Call() {
	b.mu.Lock()
	all := b.followers
	b.followers = map[netip.AddrPort]follower{}
	b.mu.Unlock()
	go func() {
		for to, f := range all {
			_, _ = b.conn.WriteToUDPAddrPort(f.token[:], to) // that follower relies on its checks
		}
	}()
}

// Follow calls heard for each call of the beacon at that address, until ctx ends. There need not be one.
func Follow(ctx context.Context, beacon netip.AddrPort, heard func()) {
	for ctx.Err() == nil {
		conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(beacon))
		if err != nil { // no route yet
			sleep.For(ctx, renewEvery)
			continue
		}
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		follow(conn, heard)
		stop()
		_ = conn.Close()
		sleep.For(ctx, renewEvery)
	}
}

// follow returns when conn is closed or cannot send, as after a change of this machine's address.
func follow(conn *net.UDPConn, heard func()) {
	var own token
	_, _ = rand.Read(own[:]) // never fails
	buf := make([]byte, len(own)+1)
	for {
		if _, err := conn.Write(own[:]); err != nil {
			return
		}
		_ = conn.SetReadDeadline(time.Now().Add(beat.Pause(renewEvery))) // if it is closed, Read says so
		n, err := conn.Read(buf)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err == nil && bytes.Equal(buf[:n], own[:]):
			heard()
			_, _ = rand.Read(own[:]) // a duplicate is no new call
		default: // refused, closed, or not a beacon
			return
		}
	}
}
