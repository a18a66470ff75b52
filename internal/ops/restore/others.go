package restore

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/pki"
)

// refuseOldMembers refuses while a master of the backup runs at an address that the configuration
// does not name: it would keep running alongside the restored cluster. A practice copy is meant to.
func (r *run) refuseOldMembers(ctx context.Context) error {
	if r.cluster.IsPractice() {
		return nil
	}
	at := r.src.Manifest.Addresses()
	for _, m := range r.cluster.Masters {
		delete(at, m.Address)
	}
	running, err := r.answering(ctx, at)
	if err != nil || running == "" {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "%s, which the configuration does not name: there would be two clusters", running).
		WithHint("systemctl disable --now hactl.target hactl-etcd there, then run the same command again")
}

// refuseLeakyPractice refuses the configuration of a practice copy if something was added to it, as by a drop-in.
func (r *run) refuseLeakyPractice() error {
	if !r.cluster.IsPractice() {
		return nil
	}
	has, err := config.Marshal(r.cluster)
	isolated, err2 := config.Marshal(r.cluster.ForPractice())
	if err := errors.Join(err, err2); err != nil || bytes.Equal(has, isolated) {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "this is a practice copy, but its configuration has settings that could reach the real cluster").
		WithHint("remove the files in %s; then the same command again", r.layout.ConfigDropIns())
}

// refuseExcluded refuses while the member of a master in --without runs: it would keep running
// alongside the restored cluster, and be stopped by it later.
func (r *run) refuseExcluded(ctx context.Context) error {
	at := map[string]string{}
	for _, m := range r.cluster.Masters {
		if slices.Contains(r.Without, m.Name) {
			at[m.Address] = m.Name
		}
	}
	running, err := r.answering(ctx, at)
	if err != nil || running == "" {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "--without, but %s: there would be two clusters", running).
		WithHint("run the same hactl restore there too, without --without; or systemctl disable --now hactl.target hactl-etcd there")
}

// dialTimeout is how long a member may take to accept a connection.
const dialTimeout = 2 * time.Second

// answering says what runs on the masters in at; empty: nothing answers. It also tries the API, because a firewall
// usually opens etcd's port only to the old masters.
func (r *run) answering(ctx context.Context, at map[string]string) (string, error) {
	if running, err := reachable(ctx, at, etcdAccepts); err != nil || running != "" {
		return "etcd answers on " + running, err
	}
	old, err := r.src.Config()
	if err != nil { // a given file may be there to replace it
		old = r.cluster
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.src.Secrets["etc/kubernetes/pki/ca.crt"])
	// The certificate tells this cluster from another one that has the address now.
	api := &tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, ServerName: pki.APIServerName}}
	running, err := reachable(ctx, at, func(ctx context.Context, address string) bool {
		return accepts(ctx, api.DialContext, address, old.FrontDoor.Port) || accepts(ctx, api.DialContext, address, old.APIServer.Port)
	})
	if running == "" {
		return "", err
	}
	return "the cluster's API answers on " + running, err
}

func etcdAccepts(ctx context.Context, address string) bool {
	return accepts(ctx, new(net.Dialer).DialContext, address, config.EtcdClientPort)
}

func accepts(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), address string, port int) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(port)))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// reachable lists the members at whose address try succeeds, except those at this machine's
// own addresses; empty: none. at has their names by address. If ctx ends, it returns an error: a dial
// that was cancelled proves nothing.
func reachable(ctx context.Context, at map[string]string, try func(ctx context.Context, address string) bool) (string, error) {
	own, err := local.Addresses()
	if err != nil {
		return "", err
	}
	addresses := slices.DeleteFunc(slices.Collect(maps.Keys(at)), func(address string) bool {
		return slices.ContainsFunc(own, func(a netip.Addr) bool { return a.String() == address })
	})
	found := make([]string, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			if try(ctx, address) {
				found[i] = at[address] + " (" + address + ")"
			}
		})
	}
	wg.Wait()
	found = slices.DeleteFunc(found, func(s string) bool { return s == "" })
	slices.Sort(found)
	return strings.Join(found, ", "), context.Cause(ctx)
}
