package worker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// pod contains the fields of a Pod that matter here.
type pod struct {
	Metadata struct {
		Name            string            `json:"name"`
		Namespace       string            `json:"namespace"`
		Annotations     map[string]string `json:"annotations"`
		OwnerReferences []struct {
			Kind string `json:"kind"`
		} `json:"ownerReferences"`
	} `json:"metadata"`
	Status struct {
		Phase string `json:"phase"`
	} `json:"status"`
}

// moves reports whether a pod has to move to another node. Pods that have ended, static pods and
// pods of DaemonSets do not.
func (p pod) moves() bool {
	if _, static := p.Metadata.Annotations["kubernetes.io/config.mirror"]; static || p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
		return false
	}
	for _, o := range p.Metadata.OwnerReferences {
		if o.Kind == "DaemonSet" {
			return false
		}
	}
	return true
}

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
	cordon := object{"spec": object{"unschedulable": true}}
	if err := api.Write(ctx, http.MethodPatch, nodes+url.PathEscape(r.record.Node), cordon, nil); err != nil {
		return "", fmt.Errorf("cordon node %s: %w", r.record.Node, err)
	}
	evicted := map[string]bool{}
	err = r.until(ctx, "kubectl get pods -A --field-selector spec.nodeName="+r.record.Node+"; without --drain they are stopped", func(ctx context.Context) (string, error) {
		pods, err := apiclient.List[pod](ctx, api, "/api/v1/pods", url.Values{"fieldSelector": {"spec.nodeName=" + r.record.Node}})
		if err != nil {
			return "", err
		}
		refused, left := "", ""
		for _, p := range pods {
			if !p.moves() {
				continue
			}
			name, namespace := p.Metadata.Name, p.Metadata.Namespace
			left = fmt.Sprintf("pod %s in %s is still here", name, namespace)
			eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": name, "namespace": namespace}}
			err := api.Write(ctx, http.MethodPost, "/api/v1/namespaces/"+namespace+"/pods/"+name+"/eviction", eviction, nil)
			switch {
			case err == nil:
				evicted[namespace+"/"+name] = true
			case apiclient.Is(err, http.StatusTooManyRequests):
				refused = fmt.Sprintf("pod %s in %s cannot be evicted yet: %v", name, namespace, err)
			case !apiclient.Is(err, http.StatusNotFound):
				return "", fmt.Errorf("evict pod %s in %s: %w", name, namespace, err)
			}
		}
		return cmp.Or(refused, left), nil
	})
	return fmt.Sprintf("%d pods moved", len(evicted)), err
}
