package collect

import (
	"context"
	"net/http"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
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
