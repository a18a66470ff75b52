// Package listen opens the balancer's listening sockets, or finds them among those that systemd or a
// predecessor has passed on, however their addresses are written.
package listen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/socketfile"
)

// ErrAddress is wrapped by the error for an invalid address to listen on.
var ErrAddress = errors.New("want IP:port, :port or unix:/PATH")

// Open returns listening sockets for the addresses (IP:port, :port or unix:PATH). It uses an
// inherited socket if it is bound to the address, and otherwise makes a new one. 0.0.0.0:port
// is only IPv4; :port and [::]:port are both families, except that [::]:port accepts an
// inherited socket that is only IPv6. Without addresses Open returns the inherited sockets.
// Otherwise it closes those that it does not need, and unused says where they were bound.
func Open(ctx context.Context, addrs []string, inherited []*os.File) (files []*os.File, unused []string, err error) {
	if len(addrs) == 0 {
		return inherited, nil, nil
	}
	have, err := boundSockets(inherited)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		for _, s := range have {
			unused = append(unused, s.at.String())
			_ = s.Close()
		}
		if err != nil {
			for _, f := range files {
				_ = f.Close()
			}
		}
	}()
	wants, err := parseAll(addrs)
	if err != nil {
		return nil, nil, err
	}
	for i := 0; i < len(wants); i++ {
		s := wants[i].takeFrom(&have)
		if s.File == nil {
			if s.File, err = wants[i].listen(ctx); err != nil {
				return files, nil, err
			}
		}
		files = append(files, s.File)
		if four := wants[i].v4; s.at.v6only && four != nil && !slices.ContainsFunc(wants, func(a listenAddress) bool { return a.address == four.address }) {
			wants = append(wants, *four)
		}
	}
	return files, nil, nil
}

// Take separates the socket that is bound to addr from the other inherited ones. taken
// is nil if there is none.
func Take(addr string, inherited []*os.File) (taken *os.File, rest []*os.File, err error) {
	want, err := parseListen(addr)
	if err != nil {
		return nil, inherited, err
	}
	have, err := boundSockets(inherited)
	if err != nil {
		return nil, inherited, err
	}
	taken = want.takeFrom(&have).File
	rest = slices.DeleteFunc(slices.Clone(inherited), func(f *os.File) bool { return f == taken })
	return taken, rest, nil
}

// IPv4Only returns those of addrs that include IPv6, although no socket in files serves it.
func IPv4Only(addrs []string, files []*os.File) (alone []string) {
	have, err := boundSockets(files)
	wants, err2 := parseAll(addrs)
	if err != nil || err2 != nil {
		return nil
	}
	for i, a := range wants {
		six := a.bound[0].address
		if at, _ := netip.ParseAddrPort(six); at.Addr() != netip.IPv6Unspecified() {
			continue
		}
		if !slices.ContainsFunc(have, func(s boundSocket) bool { return s.at.address == six }) {
			alone = append(alone, addrs[i])
		}
	}
	return alone
}

// endpoint is the address to which a listening socket is bound.
type endpoint struct {
	address string // IP:port or unix:PATH
	v6only  bool   // the address is [::], and the socket does not accept IPv4
}

func (e endpoint) String() string {
	if e.v6only {
		return e.address + " (IPv6 only)"
	}
	return e.address
}

// boundSocket is a listening socket and where it is bound.
type boundSocket struct {
	*os.File
	at endpoint
}

func boundSockets(files []*os.File) (all []boundSocket, err error) {
	for _, f := range files {
		at, err := boundTo(f)
		if err != nil {
			return nil, fmt.Errorf("inherited socket %s: %w", f.Name(), err)
		}
		all = append(all, boundSocket{f, at})
	}
	return all, nil
}

// listenAddress is an address to listen on.
type listenAddress struct {
	network, address string         // for net.Listen
	bound            []endpoint     // where a suitable socket may be bound, the best one first
	v4               *listenAddress // what else to listen on if the socket is only IPv6; nil: nothing
}

func parseAll(addrs []string) (all []listenAddress, err error) {
	for _, addr := range addrs {
		a, err := parseListen(addr)
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}

// parseListen parses IP:port, :port, *:port or unix:/PATH. It refuses host names, because their
// address may have changed when a successor looks for its socket.
func parseListen(addr string) (listenAddress, error) {
	wrong := fmt.Errorf("listen address %q: %w", addr, ErrAddress)
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		if !strings.HasPrefix(path, "/") {
			return listenAddress{}, wrong
		}
		return listenAddress{network: "unix", address: path, bound: []endpoint{{address: addr}}}, nil
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return listenAddress{}, wrong
	}
	both := host == "" || host == "*"
	if both {
		host = "::"
	}
	ip, err1 := netip.ParseAddr(host)
	n, err2 := strconv.ParseUint(port, 10, 16)
	if err1 != nil || err2 != nil {
		return listenAddress{}, wrong
	}
	at := func(ip netip.Addr) endpoint {
		return endpoint{address: netip.AddrPortFrom(ip.WithZone(""), uint16(n)).String()}
	}
	var (
		v4   = at(netip.IPv4Unspecified())
		dual = at(netip.IPv6Unspecified())
		v6   = endpoint{address: dual.address, v6only: true}
		four = listenAddress{network: "tcp4", address: v4.address, bound: []endpoint{v4, dual}}
	)
	ip = ip.Unmap()
	switch {
	case ip == netip.IPv4Unspecified():
		return four, nil
	case ip == netip.IPv6Unspecified():
		// Without a host, Go listens on both families, or on IPv4 if the kernel has no IPv6.
		a := listenAddress{network: "tcp", address: ":" + port, bound: []endpoint{dual, v6, v4}}
		if both {
			a.v4 = &four
		}
		return a, nil
	}
	return listenAddress{network: "tcp", address: netip.AddrPortFrom(ip, uint16(n)).String(), bound: []endpoint{at(ip)}}, nil
}

// takeFrom removes and returns the socket in have that is bound to a. Its File is nil if there
// is none.
func (a listenAddress) takeFrom(have *[]boundSocket) boundSocket {
	for _, at := range a.bound {
		if i := slices.IndexFunc(*have, func(s boundSocket) bool { return s.at == at }); i >= 0 {
			s := (*have)[i]
			*have = slices.Delete(*have, i, i+1)
			return s
		}
	}
	return boundSocket{}
}

func (a listenAddress) listen(ctx context.Context) (*os.File, error) {
	if a.network == "unix" {
		// The socket of a dead process would make each start fail.
		switch err := socketfile.RemoveUnused(a.address); {
		case errors.Is(err, socketfile.ErrInUse):
			return nil, fmt.Errorf("listen on unix:%s: another process serves there", a.address)
		case err != nil:
			return nil, fmt.Errorf("listen on unix:%s: %w", a.address, err)
		}
	}
	lc := net.ListenConfig{KeepAlive: -1} // see dataplane.PrepareListener
	lc.SetMultipathTCP(false)             // MPTCP sockets cannot be spliced
	ln, err := lc.Listen(ctx, a.network, a.address)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", a.address, err)
	}
	defer ln.Close()
	if u, ok := ln.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(false)
	}
	f, err := ln.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", a.address, err)
	}
	return f, nil
}

// boundTo returns where a listening socket is bound.
func boundTo(f *os.File) (endpoint, error) {
	sa, err := unix.Getsockname(int(f.Fd()))
	if err != nil {
		return endpoint{}, fmt.Errorf("read the address of a socket: %w", err)
	}
	switch a := sa.(type) {
	case *unix.SockaddrInet4:
		return endpoint{address: netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port)).String()}, nil
	case *unix.SockaddrInet6:
		ip := netip.AddrFrom16(a.Addr).Unmap()
		e := endpoint{address: netip.AddrPortFrom(ip, uint16(a.Port)).String()}
		if ip == netip.IPv6Unspecified() { // any other address has only one family
			only, err := unix.GetsockoptInt(int(f.Fd()), unix.IPPROTO_IPV6, unix.IPV6_V6ONLY)
			e.v6only = err == nil && only != 0 // some kernels return an error for an MPTCP socket
		}
		return e, nil
	case *unix.SockaddrUnix:
		return endpoint{address: "unix:" + a.Name}, nil
	}
	return endpoint{}, fmt.Errorf("socket of an unknown family: %T", sa)
}

// Dup returns another file descriptor of f's socket, which is closed on exec.
func Dup(f *os.File) (int, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return -1, fmt.Errorf("duplicate %s: %w", f.Name(), err)
	}
	return fd, nil
}
