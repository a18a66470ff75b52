package endpoints

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/ops/connect"
)

const (
	// every is the pause between two checks while a server is not ready.
	every = 200 * time.Millisecond
	// leaseSeconds is the API servers' own TTL.
	leaseSeconds = 15
)

// Follower is the agent's part.
type Follower struct {
	part.Env
}

// Run works until ctx ends.
func (f Follower) Run(ctx context.Context) error {
	member, err := connect.EtcdAsAPIServer(f.Layout, f.Self.EtcdClientURL(), etcddata.Pin(f.Layout.State()).DialOptions()...)
	if err != nil {
		return err
	}
	defer member.Close()
	k := &keeper{
		member: member, prefix: etcdconf.KubernetesKeysOf(f.Cluster).Dir() + "/masterleases/", log: f.Logger,
		leads:   func(ctx context.Context) bool { return etcdconn.Leads(ctx, member) },
		connect: func() (*apiclient.Client, error) { return kube.API(f.Layout.Kubeconfig("super-admin")) },
	}
	var known time.Time
	for last := ""; sleep.For(ctx, every); {
		s, err := f.Balancer.StatusAfter(ctx, known)
		known = (time.Time{})
		if err != nil {
			continue // the watchdog looks after the balancer
		}
		member.ActiveConnection().ResetConnectBackoff() // else it grows to two minutes while the member is down
		settled, err := k.follow(ctx, healthOf(s.Backends))
		if settled {
			known, last = s.Changed, ""
		}
		if err != nil && err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			f.Logger.Warn("the kubernetes Service's endpoints do not follow the health checks", "err", err)
		}
	}
	return nil
}

// health says for each API server's address whether it is ready. Those without a verdict are missing.
type health map[string]bool

// healthOf ignores an operator's drain, which only concerns one balancer.
func healthOf(backends []lb.BackendStatus) health {
	h := health{}
	for _, b := range backends {
		if at, err := netip.ParseAddrPort(b.Address); err == nil && b.State != pool.Starting && !b.Removed {
			h[at.Addr().String()] = b.State == pool.Ready && !b.Foreign
		}
	}
	return h
}

// plan returns the leases to delete and to put back. It is pure.
func plan(h health, leased, deleted []string) (remove, restore []string) {
	for _, server := range deleted {
		if h[server] && !slices.Contains(leased, server) {
			restore = append(restore, server)
		}
	}
	if len(restore) == 0 && !slices.ContainsFunc(leased, func(server string) bool { return h[server] }) {
		return nil, nil // the fault may be this balancer's
	}
	for _, server := range leased {
		if ready, judged := h[server]; judged && !ready {
			remove = append(remove, server)
		}
	}
	return remove, restore
}

// keeper changes the leases and the endpoints.
type keeper struct {
	member  *clientv3.Client
	prefix  string                     // of the leases' keys, which end with the server's address
	leads   func(context.Context) bool // member is etcd's leader
	connect func() (*apiclient.Client, error)
	log     *slog.Logger

	deleted   map[string]string // the values of the leases that it has deleted, by server
	published []string          // what the endpoints were last found to be
	writing   bool              // they may differ from the leases
}

// follow takes one step. settled says that there is nothing to do until the health changes.
func (k *keeper) follow(ctx context.Context, h health) (settled bool, err error) {
	verdicts := slices.Collect(maps.Values(h))
	failing := slices.Contains(verdicts, false) && slices.Contains(verdicts, true) // without a ready server, plan removes none
	maps.DeleteFunc(k.deleted, func(server, _ string) bool { _, judged := h[server]; return !judged })
	if !failing && len(k.deleted) == 0 && !k.writing {
		k.published = nil
		return true, nil
	}
	// One master decides, or two that cannot reach each other would remove each other.
	if !k.leads(ctx) {
		k.deleted, k.published, k.writing = nil, nil, false // a server renews its lease within 10 s
		return !failing, nil
	}
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	servers, err := k.adjust(ctx, h)
	if err != nil {
		return false, fmt.Errorf("change the master leases: %w", err)
	}
	upToDate := !k.writing && slices.Equal(servers, k.published)
	if len(servers) == 0 || upToDate {
		k.writing = false
		return false, nil
	}
	k.writing = true // until a step finds nothing to write: an API server may be writing an older list
	changed, err := k.publish(ctx, servers)
	if err == nil && !changed {
		k.published, k.writing = servers, false
	}
	return false, err
}

// adjust carries out the plan, and returns the servers that then have a lease, sorted.
func (k *keeper) adjust(ctx context.Context, h health) ([]string, error) {
	got, err := k.member.Get(ctx, k.prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	leases := map[string]string{}
	for _, kv := range got.Kvs {
		leases[strings.TrimPrefix(string(kv.Key), k.prefix)] = string(kv.Value)
	}
	remove, restore := plan(h, slices.Collect(maps.Keys(leases)), slices.Collect(maps.Keys(k.deleted)))
	for _, server := range restore {
		lease, err := k.member.Grant(ctx, leaseSeconds)
		if err == nil {
			key := k.prefix + server
			_, err = k.member.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
				Then(clientv3.OpPut(key, k.deleted[server], clientv3.WithLease(lease.ID))).Commit()
		}
		if err != nil {
			return nil, err
		}
		leases[server], k.writing = "", true
	}
	maps.DeleteFunc(k.deleted, func(server, _ string) bool { return h[server] })
	if k.deleted == nil {
		k.deleted = map[string]string{}
	}
	for _, server := range remove {
		k.deleted[server], k.writing = leases[server], true
		if _, err := k.member.Delete(ctx, k.prefix+server); err != nil {
			return nil, err
		}
		k.log.Info("deleted the master lease of an API server that is not ready", "server", server)
		delete(leases, server)
	}
	return slices.Sorted(maps.Keys(leases)), nil
}

var (
	endpointsPath = apiclient.Endpoints.In("default").Named("kubernetes")
	slicePath     = apiclient.EndpointSlices.In("default").Named("kubernetes")
)

// publish writes the servers as an API server would. The Endpoints come first, since API servers copy
// them to the slice.
func (k *keeper) publish(ctx context.Context, servers []string) (changed bool, err error) {
	api, err := k.connect() // a kept connection might lead to the lost server
	if err != nil {
		return false, err
	}
	defer api.Close()
	type object = map[string]any
	var addresses, endpoints []object
	for _, ip := range servers {
		addresses = append(addresses, object{"ip": ip})
		endpoints = append(endpoints, object{"addresses": []string{ip}, "conditions": object{"ready": true}})
	}
	for _, path := range []string{endpointsPath, slicePath} {
		var have, now struct {
			Metadata struct {
				ResourceVersion string `json:"resourceVersion"`
			}
			Subsets []struct{ Ports []object }
		}
		if err := api.Do(ctx, http.MethodGet, path, nil, &have); err != nil {
			return changed, err
		}
		patch := object{"metadata": have.Metadata, "endpoints": endpoints}
		if path == endpointsPath {
			if len(have.Subsets) == 0 {
				return changed, errors.New("the Endpoints have no port yet")
			}
			patch = object{"metadata": have.Metadata, "subsets": []object{{"addresses": addresses, "ports": have.Subsets[0].Ports}}}
		}
		if err := api.Do(ctx, http.MethodPatch, path, patch, &now); err != nil {
			return changed, err
		}
		changed = changed || now.Metadata != have.Metadata
	}
	if changed {
		k.log.Info("the kubernetes Service's endpoints follow the health checks", "servers", strings.Join(servers, " "))
	}
	return changed, nil
}
