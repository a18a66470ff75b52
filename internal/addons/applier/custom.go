package applier

import (
	"context"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/kube/stored"
)

// firstReportTime is how long a new custom resource's controller gets to say whether it is ready. Many never do.
const firstReportTime = 15 * time.Second

// awaitsReport reports whether the item is a new custom resource that kstatus would only call ready because its
// controller has said nothing yet. hasStatus remembers the kinds' definitions.
func (p *pass) awaitsReport(ctx context.Context, it *item, hasStatus map[schema.GroupKind]bool) (bool, error) {
	if p.BuiltIn || it.live == nil || !strings.Contains(it.Group, ".") ||
		time.Since(it.live.GetCreationTimestamp().Time).Abs() > firstReportTime || condition(it.live, "Ready") {
		return false, nil
	}
	kind := kindOf(it.Ref)
	if has, known := hasStatus[kind]; known {
		return has, nil
	}
	mapping, err := p.kube.RESTMapper().RESTMapping(kind)
	if err != nil {
		return false, err
	}
	crd, err := get(ctx, p.kube, addons.Ref{Group: "apiextensions.k8s.io", Kind: "CustomResourceDefinition", Name: mapping.Resource.GroupResource().String()})
	hasStatus[kind] = crd != nil && definesStatus(crd)
	return hasStatus[kind], err
}

func definesStatus(crd *unstructured.Unstructured) bool {
	return slices.ContainsFunc(stored.Items(crd.Object, "spec", "versions"), func(version map[string]any) bool {
		_, found, _ := unstructured.NestedFieldNoCopy(version, "subresources", "status")
		return found
	})
}
