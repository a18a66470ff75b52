package drain

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Budget has the fields of a PodDisruptionBudget that matter here.
type Budget struct {
	Metadata struct{ Name, Namespace string }
	Spec     struct{ Selector *metav1.LabelSelector }
	Status   struct{ DisruptionsAllowed int }
}

// Budgets lists the disruption budgets of all namespaces. A node's own credentials do not permit that.
func Budgets(ctx context.Context, api *apiclient.Client) ([]Budget, error) {
	return apiclient.List[Budget](ctx, api, apiclient.DisruptionBudgets, nil)
}

// Disruptions returns how many of the budget's healthy pods are among pods.
func (b Budget) Disruptions(pods []Pod) (n int) {
	selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
	if err != nil {
		return 0 // Kubernetes, too, lets such a selector match nothing
	}
	for _, p := range pods {
		if p.Metadata.Namespace == b.Metadata.Namespace && p.Moves() && p.Ready() && !p.Leaving() && selector.Matches(labels.Set(p.Metadata.Labels)) {
			n++
		}
	}
	return n
}
