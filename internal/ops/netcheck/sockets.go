package netcheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/linux"
)

// probeTimeout limits each probe. It is longer than the second after which TCP repeats a SYN.
const probeTimeout = 2 * time.Second

type dialFunc func(ctx context.Context, protocol string, to netip.AddrPort) (net.Conn, error)

// sockets is the prober that sends real traffic.
type sockets struct {
	dial   dialFunc
	server netip.Addr // the pod's name server
	domain string     // svc.cluster.local
}

func (s *sockets) lookup(ctx context.Context, protocol string, server netip.Addr, service string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if !server.IsValid() {
		server = s.server
	}
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return s.dial(ctx, protocol, netip.AddrPortFrom(server, 53))
	}}
	name := service + "." + s.domain
	found, err := resolver.LookupNetIP(ctx, "ip", name+".")
	// The resolver's errors name this machine's name servers, which it did not ask.
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		if e.IsNotFound || e.Err == "server misbehaving" {
			return nil, fmt.Errorf("%s: %w", name, errNoName)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("no answer from %s over %s", server, strings.ToUpper(protocol))
	}
	for i, a := range found {
		found[i] = a.Unmap()
	}
	return found, nil
}

func (s *sockets) connect(ctx context.Context, to netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := s.dial(ctx, "tcp", to)
	if err != nil {
		return err
	}
	return conn.Close()
}

// stalls reads CoreDNS's metrics, which fill several packets. A Corefile need not serve them.
func (s *sockets) stalls(ctx context.Context, server netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*probeTimeout)
	defer cancel()
	conn, err := s.dial(ctx, "tcp", netip.AddrPortFrom(server, 9153))
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	// The padding makes the request fill a packet, too.
	if _, err = fmt.Fprintf(conn, "GET /metrics HTTP/1.0\r\nPadding: %s\r\n\r\n", strings.Repeat("x", 10<<10)); err == nil {
		_, err = io.Copy(io.Discard, conn)
	}
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// dialIn dials from the network namespace at path. A socket stays in the namespace of the thread that
// created it, and for a single address a Dialer creates it on the caller's.
func dialIn(path string) dialFunc {
	return func(ctx context.Context, protocol string, to netip.AddrPort) (conn net.Conn, err error) {
		var dialing sync.WaitGroup
		dialing.Go(func() {
			err = inNamespace(path, func() (err error) {
				conn, err = new(net.Dialer).DialContext(ctx, protocol, to.String())
				return err
			})
		})
		dialing.Wait()
		return conn, err
	}
}

// inNamespace calls do in a network namespace. It needs a goroutine of its own: a thread that cannot
// return stays locked, so that it ends with the goroutine.
func inNamespace(path string, do func() error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close()
	there, err := os.Open(path)
	if err != nil {
		return err
	}
	defer there.Close()
	if err := linux.Setns(int(there.Fd()), linux.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter %s: %w", path, err)
	}
	err = do()
	if linux.Setns(int(home.Fd()), linux.CLONE_NEWNET) == nil {
		runtime.UnlockOSThread()
	}
	return err
}
