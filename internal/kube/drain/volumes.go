package drain

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Volumes lists all persistent volumes, without their metadata. A node's own credentials do not permit that.
func Volumes(ctx context.Context, api *apiclient.Client) ([]Volume, error) {
	return apiclient.ListTrimmed(ctx, api, apiclient.Volumes, nil, func(v Volume) Volume { return Volume{Spec: v.Spec, Status: v.Status} })
}

// Volume is a PersistentVolume.
type Volume = corev1.PersistentVolume

// ClaimsOn returns the claims, as NAMESPACE/NAME, whose volumes only that node can reach.
func ClaimsOn(volumes []Volume, node string) (claims []string) {
	only := func(r corev1.NodeSelectorRequirement) bool {
		byName := r.Key == corev1.LabelHostname || r.Key == "metadata.name"
		return byName && r.Operator == corev1.NodeSelectorOpIn && slices.Equal(r.Values, []string{node})
	}
	elsewhere := func(t corev1.NodeSelectorTerm) bool {
		return !slices.ContainsFunc(slices.Concat(t.MatchExpressions, t.MatchFields), only)
	}
	for _, v := range volumes {
		if v.Spec.NodeAffinity == nil || v.Spec.NodeAffinity.Required == nil {
			continue
		}
		terms, claim := v.Spec.NodeAffinity.Required.NodeSelectorTerms, v.Spec.ClaimRef
		if v.Status.Phase == corev1.VolumeBound && claim != nil && len(terms) > 0 && !slices.ContainsFunc(terms, elsewhere) {
			claims = append(claims, claim.Namespace+"/"+claim.Name)
		}
	}
	slices.Sort(claims)
	return claims
}
