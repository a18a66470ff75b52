package worker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
)

// drain cordons the node and evicts its pods, with the node's own rights. Kubernetes refuses
// evictions that would violate a disruption budget.
func (r *run) drain(ctx context.Context) (string, error) {
	who, err := asNode(r.cfg.Layout)
	if err != nil {
		return "", err
	}
	api, _, err := who.ask(ctx)
	if err != nil {
		return "", err
	}
	defer api.Close()
	if err := r.checkOwnNode(ctx, api); err != nil {
		return "", err
	}
	if err := drain.Cordon(ctx, api, r.record.Node, true); err != nil {
		return "", fmt.Errorf("cordon node %s: %w", r.record.Node, err)
	}
	evicted := map[string]bool{}
	hint := "kubectl get pods -A --field-selector spec.nodeName=" + r.record.Node + "; without --drain they are stopped"
	err = r.until(ctx, hint, func(ctx context.Context) (string, error) {
		pods, err := drain.Pods(ctx, api, r.record.Node)
		if err != nil {
			return "", err
		}
		refused, left := "", ""
		for _, p := range pods {
			if !p.Moves() {
				continue
			}
			left = p.String() + " is still here"
			switch err := p.Evict(ctx, api, false); {
			case err == nil:
				evicted[p.String()] = true
			case apiclient.Is(err, http.StatusTooManyRequests):
				refused = fmt.Sprintf("%s cannot be evicted yet: %v", p, err)
			default:
				return "", fmt.Errorf("evict %s: %w", p, err)
			}
		}
		return cmp.Or(refused, left), nil
	})
	return fmt.Sprintf("%d pods moved", len(evicted)), err
}
