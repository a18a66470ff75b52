package listen

import (
	"fmt"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
)

// Addresses are those to which listening sockets are bound.
type Addresses []endpoint

// AddressesOf returns an error unless all files are listening stream sockets.
func AddressesOf(files []*os.File) (own Addresses, err error) {
	for _, f := range files {
		if on, err := unix.GetsockoptInt(int(f.Fd()), unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err != nil || on == 0 {
			return nil, fmt.Errorf("%s is not a listening stream socket", f.Name())
		}
		a, err := boundTo(f)
		if err != nil {
			return nil, err
		}
		own = append(own, a)
	}
	return own, nil
}

func (own Addresses) String() string { return strings.Join(own.Strings(), ", ") }

// Strings returns each address as IP:port or unix:PATH.
func (own Addresses) Strings() (all []string) {
	for _, at := range own {
		all = append(all, at.String())
	}
	return all
}

// Has reports whether connections to address would arrive at one of the sockets.
func (own Addresses) Has(address string) bool {
	ap, err := netip.ParseAddrPort(address)
	for _, o := range own {
		if o.address == address {
			return true
		}
		at, oerr := netip.ParseAddrPort(o.address)
		if err == nil && oerr == nil && at.Port() == ap.Port() && at.Addr().IsUnspecified() && isLocal(ap.Addr()) {
			switch v4 := ap.Addr().Unmap().Is4(); {
			case v4 && o.v6only, !v4 && at.Addr().Is4():
				continue // the other family
			}
			return true
		}
	}
	return false
}

func isLocal(a netip.Addr) bool {
	return a.IsLoopback() || localnet.Has(a)
}
