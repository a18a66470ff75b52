// Package localnet knows this machine's IP addresses, and reaches the file descriptors of its sockets.
package localnet

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// Addresses returns the addresses on this machine's interfaces, without zones. Those of IPv4 have four bytes.
func Addresses() ([]netip.Addr, error) {
	networks, err := Networks()
	var all []netip.Addr
	for _, p := range networks {
		all = append(all, p.Addr().Unmap())
	}
	return all, err
}

// Networks returns the same addresses with the lengths of their prefixes.
func Networks() ([]netip.Prefix, error) {
	prefixes, err := net.InterfaceAddrs()
	var all []netip.Prefix
	for _, text := range prefixes {
		if p, err := netip.ParsePrefix(text.String()); err == nil {
			all = append(all, p)
		}
	}
	return all, err
}

// Has reports whether a is on one of this machine's interfaces. It is false if they cannot be listed.
func Has(a netip.Addr) bool {
	all, _ := Addresses()
	return slices.Contains(all, a.Unmap())
}

// Control calls f with the file descriptor of a socket or a file. Unlike os.File.Fd, it never makes
// the descriptor blocking.
func Control(c syscall.Conn, f func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	return BeforeBind(f)("", "", raw)
}

// BeforeBind returns a function for net.ListenConfig.Control that calls f with the new socket.
func BeforeBind(f func(fd int) error) func(network, address string, raw syscall.RawConn) error {
	return func(_, _ string, raw syscall.RawConn) (err error) {
		closed := raw.Control(func(fd uintptr) { err = f(int(fd)) })
		return cmp.Or(closed, err)
	}
}
