package apply

import (
	"context"
	"encoding/json"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/drain"
)

// localClaims returns, for each machine that is to be removed, the claims whose volumes are on its disk.
func (r *run) localClaims(ctx context.Context) map[string][]string {
	departed := r.input.Departed()
	if !r.Prune || len(departed) == 0 {
		return nil
	}
	var volumes struct{ Items []drain.Volume }
	out, err := r.lead().output(ctx, "env", "NO_PROXY=*", r.kubectl(), "--kubeconfig", layout.Layout{}.Kubeconfig("admin"), "--request-timeout=30s", "get", "persistentvolumes", "-o", "json")
	if err != nil || json.Unmarshal(out, &volumes) != nil { // the removal may be what repairs the API
		r.lead().say("warning: the cluster does not list its volumes, so it is unknown whether the machines to remove have local ones")
		return nil
	}
	claims := map[string][]string{}
	for _, m := range departed {
		claims[m.Name] = drain.ClaimsOn(volumes.Items, m.Name)
	}
	return claims
}
