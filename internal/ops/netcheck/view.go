package netcheck

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

// view is what a node can see of the cluster.
type view struct {
	node      string
	taint     string // one that keeps CoreDNS from this node
	noService bool   // there is no Service kube-dns
	servers   []server
	starting  int               // DNS pods that are not ready
	unready   map[string]string // why pods of kube-system on this node are not ready, by their label k8s-app
	pod       prober            // nil until the pod runs
}

// server is a DNS pod that is ready.
type server struct {
	address netip.Addr
	node    string
}

// look asks the API. A kubelet may read Endpoints, but no EndpointSlices.
func look(ctx context.Context, api *apiclient.Client, name string, cloud bool) (view, error) {
	var node corev1.Node
	if err := api.Get(ctx, apiclient.Nodes, name, &node); err != nil {
		return view{}, fmt.Errorf("get node %s: %w", name, err)
	}
	pods, err := apiclient.List[corev1.Pod](ctx, api, apiclient.Pods.System(), apiclient.OnNode(name))
	if err != nil {
		return view{}, fmt.Errorf("list the pods of node %s: %w", name, err)
	}
	if cloud {
		node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == conditions.TaintUninitialized })
	}
	v := view{node: name, taint: repelling(node.Spec.Taints), unready: map[string]string{}}
	for _, p := range pods {
		if why := whyNotReady(p); why != "" {
			v.unready[p.Labels["k8s-app"]] = why
		}
	}
	var endpoints struct {
		Subsets []struct{ Addresses, NotReadyAddresses []corev1.EndpointAddress }
	}
	err = api.Get(ctx, apiclient.Endpoints.System(), "kube-dns", &endpoints)
	v.noService = apiclient.Is(err, http.StatusNotFound)
	if err != nil && !v.noService {
		return view{}, fmt.Errorf("get the endpoints of kube-dns: %w", err)
	}
	for _, s := range endpoints.Subsets {
		v.starting += len(s.NotReadyAddresses)
		for _, a := range s.Addresses {
			if address, err := netip.ParseAddr(a.IP); err == nil && a.NodeName != nil {
				v.servers = append(v.servers, server{address, *a.NodeName})
			}
		}
	}
	return v, nil
}

// repelling returns a taint that CoreDNS does not tolerate, and that will not go by itself.
func repelling(taints []corev1.Taint) string {
	for _, t := range taints {
		tolerated := t.Effect == corev1.TaintEffectPreferNoSchedule || slices.Contains([]string{"CriticalAddonsOnly", "node-role.kubernetes.io/control-plane"}, t.Key)
		passing := strings.HasPrefix(t.Key, "node.kubernetes.io/") && t.Key != corev1.TaintNodeUnschedulable
		if !tolerated && !passing {
			return t.ToString()
		}
	}
	return ""
}

// whyNotReady is empty for a pod that is ready, or on its way out.
func whyNotReady(p corev1.Pod) string {
	if p.DeletionTimestamp != nil || conditions.PodFinished(&p) || conditions.PodReady(&p) {
		return ""
	}
	for _, c := range p.Status.ContainerStatuses {
		if w := c.State.Waiting; w != nil {
			return w.Reason // Config.Explain has the rest
		}
	}
	return "starting"
}
