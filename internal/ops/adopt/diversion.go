package adopt

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
)

var (
	loopback4 = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	loopback6 = netip.IPv6Loopback()
	// undiverted leads to a server that listens on all addresses, and no client uses this address.
	undiverted = loopback4.Next()
)

// localAddresses returns the addresses of this machine's interfaces.
func localAddresses() []netip.Addr {
	all, _ := localnet.Addresses() // after an error, only the configured addresses are known
	return all
}

// withPort joins an address and a port of the configuration.
func withPort(a netip.Addr, port int) netip.AddrPort {
	return netip.AddrPortFrom(a, uint16(port)) //nolint:gosec // the configuration is valid
}

// diversions lead from the API's addresses to the bridge. They spare clients the start of kubeadm's API server,
// which first lets them wait, and then answers 403 until it has read the roles.
func (s *session) diversions(local []netip.Addr) map[netip.AddrPort]netip.AddrPort {
	if s.isOnlyMaster() || !plan.ListensEverywhere(s.before.Pods[plan.APIServer].Argv) {
		return nil
	}
	c, routes := s.cluster, map[netip.AddrPort]netip.AddrPort{}
	own, _ := netip.ParseAddr(s.self.Address)
	for _, name := range append(c.FrontDoor.Names(), s.self.Address, loopback4.String(), loopback6.String()) {
		switch a, err := netip.ParseAddr(name); {
		case err != nil:
		case a.Is4() == own.Is4() && !a.IsLoopback(): // the address may be a virtual IP that is on another master now
			routes[withPort(a, c.FrontDoor.Port)] = withPort(own, c.APIServer.Port)
		case c.FrontDoor.AllAddresses && slices.Contains(local, a):
			routes[withPort(a, c.FrontDoor.Port)] = withPort(a, c.APIServer.Port)
		}
	}
	return routes
}

// awaitKubeadmsServer waits until kubeadm's API server is ready behind the diversions.
func (s *session) awaitKubeadmsServer(ctx context.Context, diverted map[netip.AddrPort]netip.AddrPort) error {
	if len(diverted) == 0 {
		return s.awaitReady(ctx, s.cluster.BalancerAddress(s.self))
	}
	port := s.cluster.FrontDoor.Port
	direct := withPort(undiverted, port).String()
	if err := s.awaitPort(ctx, "the kubelet has yet to start kube-apiserver", func(ctx context.Context) bool { return accepts(ctx, direct) }); err != nil {
		return err
	}
	// An API server only becomes ready if it reaches itself: at ::1 if it listens there, or else at 127.0.0.1.
	for _, a := range []netip.Addr{loopback6, loopback4} {
		delete(diverted, withPort(a, port))
		_ = divert(diverted) // divert only fails where it has failed before, and returnPort has said so
		if accepts(ctx, withPort(a, port).String()) {
			break
		}
	}
	return s.awaitReady(ctx, direct)
}

func accepts(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}
