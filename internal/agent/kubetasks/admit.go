package kubetasks

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/joining"
)

// admit decides on the certificates of machines that have a token for one node, until ctx ends. Every master does
// that; none leads.
func (n Nodes) admit(ctx context.Context) error {
	return supervise.Every(ctx, time.Second, func(ctx context.Context) error {
		api, err := kube.API(n.Layout.Kubeconfig("super-admin"))
		if err != nil {
			return err
		}
		defer api.Close()
		return joining.Admit(ctx, api, nodesEvery, func(request string, denial error) {
			if denial != nil {
				n.Logger.Warn("denied a joining node's certificate", "request", request, "reason", denial)
			} else {
				n.Logger.Info("approved a joining node's certificate", "request", request)
			}
		})
	}, func(why string) { n.Logger.Warn("cannot approve joining nodes' certificates", "err", why) })
}
