package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/workload"
	"github.com/hactl/hactl/internal/status"
)

// kubernetesVersion asks the API server at address which version it runs; empty: it does not say.
// Unlike the health checks, that needs credentials.
func (c *Collector) kubernetesVersion(ctx context.Context, address string) string {
	client, err := c.asAdmin(address)
	if err != nil {
		return ""
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.call)
	defer cancel()
	var v struct{ GitVersion string }
	if err := client.Do(ctx, http.MethodGet, "/version", nil, &v); err != nil {
		return "" // the health checks report what is wrong with it
	}
	return v.GitVersion
}

// asAdmin returns the administrator's client for the API server at address. The caller closes it.
func (c *Collector) asAdmin(address string) (*apiclient.Client, error) {
	return kube.APIAt(c.cfg.Layout.Kubeconfig("admin"), "https://"+address)
}

// KubeNodes asks an API server that is ready in r for the cluster's nodes. They are not part of a
// report, because there may be thousands.
func (c *Collector) KubeNodes(ctx context.Context, r *status.Report) ([]status.KubeNode, error) {
	i := slices.IndexFunc(r.APIServers, func(a status.APIServer) bool { return a.Ready == status.Yes })
	if i < 0 {
		return nil, errors.New("no API server is ready")
	}
	client, err := c.asAdmin(r.APIServers[i].Address)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	rows, err := client.Table(ctx, apiclient.Nodes)
	var nodes []status.KubeNode
	for _, row := range rows {
		cell := func(column string) string { return strings.TrimPrefix(row[column], "<none>") }
		address := cmp.Or(cell("Internal-IP"), cell("External-IP"))
		nodes = append(nodes, status.KubeNode{Name: cell("Name"), Address: address, Roles: cell("Roles"), Version: cell("Version"), State: cell("Status")})
	}
	return nodes, err
}

// workloadsEvery is for how long repeated reports have the same workloads.
const workloadsEvery = 10 * time.Second

// WithWorkloads returns a Report for people, which also has the workloads that wait. That may take Timeout once
// more. The function must not be called concurrently.
func (c *Collector) WithWorkloads() func(context.Context) *status.Report {
	var found status.Workloads
	var asked time.Time
	return func(ctx context.Context) *status.Report {
		r := c.Report(ctx)
		i := slices.IndexFunc(r.APIServers, func(a status.APIServer) bool { return a.Ready == status.Yes })
		if i < 0 || c.cfg.Cluster.IsPractice() {
			return r
		}
		if time.Since(asked) >= workloadsEvery {
			api, err := c.asAdmin(r.APIServers[i].Address)
			if err != nil {
				return r
			}
			defer api.Close()
			ctx, cancel := context.WithTimeout(ctx, timeoutFactor(c.cfg.Overloaded)*c.timeout)
			defer cancel()
			found, asked = Workloads(ctx, api, ""), time.Now()
			if c.cfg.Cluster.HasCloud() {
				faults, _ := workload.CloudFaults(ctx, api) // as in Workloads
				for _, f := range faults {
					found.Cloud = append(found.Cloud, status.Workload{Name: f.Kind, Text: f.Text, Hint: f.Hint})
				}
			}
		}
		r.Workloads = found
		status.Judge(r)
		return r
	}
}

// Workloads returns those that wait for a lost node or a missing volume. restored names this master if it has just
// been restored. An API server that does not even list the nodes has reasons of its own.
func Workloads(ctx context.Context, api *apiclient.Client, restored string) (found status.Workloads) {
	view, err := workload.Look(ctx, api)
	if err == nil && restored != "" {
		err = view.AfterRestore(ctx, restored)
	}
	if err != nil {
		return found
	}
	all, err := view.Stranded(ctx)
	for _, s := range all {
		found.Waiting = append(found.Waiting, status.Workload{Name: s.Workload, Text: s.String(), Hint: s.Hint()})
	}
	if err != nil {
		found.Incomplete = err.Error()
	} else if len(all) == workload.MaxStranded {
		found.Incomplete = fmt.Sprintf("hactl stops after %d that wait", len(all))
	}
	return found
}
