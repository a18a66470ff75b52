package apply

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/ops/worker"
)

// findRunningCluster looks for a running cluster before one is created or restored. It asks those who are meant to reach the
// API, because a firewall keeps new machines away from the old ones.
func (r *run) findRunningCluster(ctx context.Context) error {
	if r.Adopt != "" || r.Backup == nil && r.input.Lead() != "" {
		return nil
	}
	workers := slices.DeleteFunc(r.Cluster.Machines(), func(m config.Machine) bool {
		return r.Backup == nil || r.input.Machines[m.Name].Role != plan.Worker
	})
	var mu sync.Mutex
	see := func(s plan.LiveAPIServer) {
		mu.Lock()
		defer mu.Unlock()
		r.input.LiveAPIServers = append(r.input.LiveAPIServers, s)
	}
	_ = each(r.Parallel, workers, func(m config.Machine) error {
		if addresses, reaches := r.machines[m.Name].reachesAPI(ctx); reaches {
			see(plan.LiveAPIServer{Worker: m.Name, Addresses: addresses})
		}
		return nil
	})
	for i, path := range r.Kubeconfigs {
		// Once the file's masters run, the control-plane endpoint may be theirs.
		hosts, ca := kubeconfig.Reachable(ctx, path, r.input.Lead() == "")
		for _, host := range hosts {
			see(plan.LiveAPIServer{Kubeconfig: path, Replaced: i == 0, CA: ca, Addresses: []string{host}})
		}
	}
	return context.Cause(ctx)
}

// reachesAPI reports whether an API server answers a worker, and returns the masters that the worker knows.
func (m machine) reachesAPI(ctx context.Context) (addresses []string, reaches bool) {
	var s worker.Status
	if out, _ := m.quiet().hactl(ctx, "", "status", "-o", "json"); json.Unmarshal(out, &s) != nil || !s.ReachesAPI() { // it fails unless all is healthy
		return nil, false
	}
	var file struct{ Masters []struct{ Address string } }
	text, _ := m.output(ctx, "cat", layout.Layout{}.ConfigFile())
	_ = yaml.Unmarshal(text, &file) // without addresses, nothing explains the answer
	for _, master := range file.Masters {
		addresses = append(addresses, master.Address)
	}
	return addresses, true
}
