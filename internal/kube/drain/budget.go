package drain

import (
	"context"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Budget is a PodDisruptionBudget.
type Budget policyv1.PodDisruptionBudget

// Budgets lists the disruption budgets of all namespaces. A node's own credentials do not permit that.
func Budgets(ctx context.Context, api *apiclient.Client) ([]Budget, error) {
	return apiclient.List[Budget](ctx, api, apiclient.DisruptionBudgets, nil)
}

// Disruptions returns how many of the budget's healthy pods are among pods.
func (b Budget) Disruptions(pods []Pod) (n int32) {
	selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
	if err != nil {
		return 0 // Kubernetes, too, lets such a selector match nothing
	}
	for _, p := range pods {
		if p.Namespace == b.Namespace && p.Moves() && p.Ready() && !p.Terminating() && selector.Matches(labels.Set(p.Labels)) {
			n++
		}
	}
	return n
}
