package applier

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/volumes"
)

// awaitUndelete returns an error for a missing object that would start the application anew while its data is kept. Only
// the user knows whether the deletion was a mistake.
func (p *pass) awaitUndelete(ctx context.Context, it *item) error {
	if it.live != nil || p.BuiltIn || p.inventory.Applied == 0 || p.Recreate && p.Prune == addons.PruneAll {
		return nil
	}
	held, err := p.heldClaims(ctx)
	if err != nil {
		return err
	}
	const kept = "it was deleted, and its data is kept: bring it back with hactl undelete %s, or start empty with hactl volume discard %s"
	for _, claim := range held {
		switch {
		case claim.UID == "": // the volume is reserved for the next claim of this name
		case stageOf(it.Ref) == namespaces && it.Name == claim.Namespace:
			return fmt.Errorf(kept, "namespace/"+it.Name, it.Name)
		case it.Ref == addons.Ref{Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name}:
			return fmt.Errorf(kept, "-n "+it.Namespace+" pvc/"+it.Name, it.Namespace+"/"+it.Name)
		}
	}
	if !slices.ContainsFunc(held, func(claim *corev1.ObjectReference) bool { return claim.Namespace == it.Namespace }) {
		return nil
	}
	namespace, err := get(ctx, p.kube, addons.Ref{Kind: "Namespace", Name: it.Namespace})
	if err == nil && (namespace == nil || namespace.GetAnnotations()[volumes.Undeleting] != "") {
		return fmt.Errorf("it waits until hactl undelete namespace/%s has finished", it.Namespace)
	}
	return err
}

// heldClaims returns the claims, present or deleted, to whose volumes keepDeleted applies. It reads them once in a pass.
func (p *pass) heldClaims(ctx context.Context) ([]*corev1.ObjectReference, error) {
	if p.held != nil {
		return p.held, nil
	}
	all := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "v1", "kind": "PersistentVolumeList"}}
	if err := p.kube.List(ctx, all); err != nil {
		return nil, err
	}
	held := []*corev1.ObjectReference{}
	for _, o := range all.Items {
		var v volumes.Volume
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &v); err != nil {
			return nil, err
		}
		if v.Held() && v.Spec.ClaimRef != nil && v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
			held = append(held, v.Spec.ClaimRef)
		}
	}
	p.held = held
	return held, nil
}
