package workload

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

// CloudFault is what some nodes lack in a cluster with a cloud controller.
type CloudFault struct {
	Kind       string // Uninitialized, or another word
	Text, Hint string
}

// Uninitialized is the Kind for nodes that take no ordinary pods yet.
const Uninitialized = "uninitialized"

// givenAddress is the annotation in which a kubelet tells the cloud controller its --node-ip.
const givenAddress = "alpha.kubernetes.io/provided-node-ip"

// cloudFaults have a %s for the nodes.
var cloudFaults = []CloudFault{
	{Uninitialized, "no cloud controller has initialized %s, so ordinary pods do not start there",
		"with cloudProvider: external, the provider's controller must be the first of your own add-ons; if it runs, its log says why it refuses a node"},
	{"older", "the cloud has given no provider ID and no zone to %s, which registered without cloudProvider",
		"once the cloud controller runs: kubectl taint node NAME " + conditions.TaintUninitialized + "=true:NoSchedule"},
	{"moved", "the cloud has given %s another internal address than hactl has, and the pod network and the API servers will use that",
		"kubectl get nodes -o wide; put those addresses into cluster.yaml, or keep the controller from reporting their network"},
}

// CloudFaults returns the faults of the nodes whose kubelets report.
func CloudFaults(ctx context.Context, api *apiclient.Client) (found []CloudFault, err error) {
	nodes, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, func(n corev1.Node) [2]string { return [2]string{n.Name, cloudFaultOf(&n)} })
	byKind := map[string][]string{}
	for _, n := range nodes {
		byKind[n[1]] = append(byKind[n[1]], n[0])
	}
	for _, f := range cloudFaults {
		names := byKind[f.Kind]
		if len(names) > 5 {
			names = append(names[:5], "others")
		}
		if len(names) > 0 {
			f.Text = fmt.Sprintf(f.Text, strings.Join(names, ", "))
			found = append(found, f)
		}
	}
	return found, err
}

func cloudFaultOf(n *corev1.Node) (kind string) {
	switch given, _, _ := strings.Cut(n.Annotations[givenAddress], ","); {
	case conditions.OfNode(n, corev1.NodeReady).Status == corev1.ConditionUnknown:
	case conditions.Uninitialized(n):
		return Uninitialized
	case n.Spec.ProviderID == "":
		return "older"
	case given != "" && given != conditions.NodeAddress(n):
		return "moved"
	}
	return ""
}
