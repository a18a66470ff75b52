package membership

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/ops/local"
)

// lookupTimeout limits the lookup of all seeds.
const lookupTimeout = 10 * time.Second

// resolver is the part of net.Resolver that seedAddresses needs.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// seedAddresses returns the distinct addresses of the hosts, in their order. A name must mean the same
// machine everywhere, so it must have one address in the network, "ip4" or "ip6".
func seedAddresses(ctx context.Context, dns resolver, network string, hosts []string) (seeds []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, host := range hosts {
		a, err := netip.ParseAddr(host)
		if err != nil {
			found, err := dns.LookupNetIP(ctx, network, host)
			switch {
			case err != nil:
				return nil, fmt.Errorf("the seed %s: %w", host, err)
			case len(found) != 1:
				return nil, fmt.Errorf("the seed %s has %d addresses, but must name one machine", host, len(found))
			case found[0].IsLoopback():
				return nil, fmt.Errorf("the seed %s is %s here, which no other machine reaches: see /etc/hosts", host, found[0].Unmap())
			}
			a = found[0]
		}
		if text := a.Unmap().String(); !slices.Contains(seeds, text) {
			seeds = append(seeds, text)
		}
	}
	return seeds, nil
}

// addressAmong returns this machine's address: a seed's if it has one, else the one from which it
// reaches the first seed.
func addressAmong(seeds []string) (netip.Addr, error) {
	own, err := local.Addresses()
	if err != nil {
		return netip.Addr{}, err
	}
	for _, seed := range seeds {
		if a := netip.MustParseAddr(seed); slices.Contains(own, a) {
			return a, nil
		}
	}
	// This only selects a route, and sends nothing.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(seeds[0]), 1)))
	if err != nil {
		return netip.Addr{}, fmt.Errorf("find a route to the seed %s: %w", seeds[0], err)
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), nil
}
