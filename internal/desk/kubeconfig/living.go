package kubeconfig

import (
	"context"
	"net"
	"net/url"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/config"
)

// Reachable returns the hosts at which an API server of the file's cluster answers, ready or not, and that cluster's
// CA. It tries every master and, if endpoint is set, the control-plane endpoint. A file that is missing, or not
// hactl's, leads nowhere.
func Reachable(ctx context.Context, path string, endpoint bool) (hosts []string, ca []byte) {
	f, s, err := load(path)
	if err != nil {
		return nil, nil
	}
	ca, targets := s.credentials(f).CA, s.Masters
	if c := f.Clusters[s.Cluster]; endpoint && c != nil && c.Server != forwarderURL(f, s) {
		if u, err := url.Parse(c.Server); err == nil {
			targets = append(targets, master{Address: u.Host})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pickLimit)
	defer cancel()
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	for _, m := range targets {
		wg.Go(func() {
			routes := routesTo([]master{m}, ca)
			answered, _ := pick(ctx, routes, probe)
			for _, r := range routes {
				r.probes.CloseIdleConnections()
			}
			if answered != nil {
				host, _, _ := net.SplitHostPort(m.Address)
				mu.Lock()
				defer mu.Unlock()
				hosts = append(hosts, host)
			}
		})
	}
	wg.Wait()
	slices.Sort(hosts)
	return slices.Compact(hosts), ca
}

// hasMasterOf reports whether the file leads to one of c's masters, or names none. If not, it may be the only way to
// a cluster that still runs.
func (s settings) hasMasterOf(c *config.Cluster) bool {
	return len(s.Masters) == 0 || slices.ContainsFunc(s.Masters, func(m master) bool {
		host, _, _ := net.SplitHostPort(m.Address)
		return slices.ContainsFunc(c.Masters, func(now config.Master) bool { return now.Address == host })
	})
}
