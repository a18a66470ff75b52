package apply

import (
	"context"
	"encoding/json"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/drain"
)

// localClaims returns the Claims of the plan's input. The cluster may not answer: a removal can be what repairs it.
func (r *run) localClaims(ctx context.Context) map[string][]string {
	machines := r.input.LosingPods()
	if len(machines) == 0 {
		return nil
	}
	var volumes struct{ Items []drain.Volume }
	out, err := r.lead().output(ctx, "env", "NO_PROXY=*", r.kubectl(), "--kubeconfig", layout.Layout{}.Kubeconfig("admin"), "--request-timeout=30s", "get", "persistentvolumes", "-o", "json")
	r.input.ClaimsUnknown = err != nil || json.Unmarshal(out, &volumes) != nil
	claims := map[string][]string{}
	for _, name := range machines {
		claims[name] = drain.ClaimsOn(volumes.Items, name)
	}
	return claims
}
