package restore

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// refuseOldMembers refuses while a member of the backup runs at an address that the configuration
// does not name: it would keep running alongside the restored cluster.
func (r *run) refuseOldMembers(ctx context.Context) error {
	at := r.src.members()
	for _, m := range r.cluster.Masters {
		delete(at, m.Address)
	}
	running, err := reachable(ctx, at)
	if err != nil || running == "" {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "etcd answers on %s, which the configuration does not name: there would be two clusters", running).
		WithHint("systemctl disable --now hactl.target hactl-etcd there, then run the same command again")
}

// refuseExcluded refuses while the member of a master in --without runs: it would keep running
// alongside the restored cluster, and be stopped by it later.
func (r *run) refuseExcluded(ctx context.Context) error {
	at := map[string]string{}
	for _, m := range r.cluster.Masters {
		if slices.Contains(r.Machine.Without, m.Name) {
			at[m.Address] = m.Name
		}
	}
	running, err := reachable(ctx, at)
	if err != nil || running == "" {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "--without, but etcd answers on %s: there would be two clusters", running).
		WithHint("run the same hactl restore there too, without --without; or systemctl disable --now hactl.target hactl-etcd there")
}

// dialTimeout is how long a member may take to accept a connection.
const dialTimeout = 2 * time.Second

// reachable lists the members whose client port accepts a connection, except those at this machine's
// own addresses; empty: none. at has their names by address. If ctx ends, it returns an error: a dial
// that was cancelled proves nothing.
func reachable(ctx context.Context, at map[string]string) (string, error) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("this machine's addresses: %w", err)
	}
	addresses := slices.DeleteFunc(slices.Collect(maps.Keys(at)), func(address string) bool {
		return slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), address+"/") })
	})
	found := make([]string, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(config.EtcdClientPort)))
			if err == nil {
				_ = conn.Close()
				found[i] = at[address] + " (" + address + ")"
			}
		})
	}
	wg.Wait()
	found = slices.DeleteFunc(found, func(s string) bool { return s == "" })
	slices.Sort(found)
	return strings.Join(found, ", "), context.Cause(ctx)
}
