package applier

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/kube/annotations"
)

// awaitUndelete returns an error for a missing object that would start the application anew while its data is kept. Only
// the user knows whether the deletion was a mistake.
func (p *pass) awaitUndelete(ctx context.Context, it *item) error {
	givesUpData := p.Recreate && p.Prune == addons.PruneAll
	if it.live != nil || p.BuiltIn || p.inventory.Applied == 0 || givesUpData {
		return nil
	}
	held, err := p.heldClaims(ctx)
	if err != nil {
		return err
	}
	if err := StartsEmpty(it.Ref, held); err != nil {
		return err
	}
	if !slices.ContainsFunc(held, func(claim *corev1.ObjectReference) bool { return claim.Namespace == it.Namespace }) {
		return nil
	}
	namespace, err := get(ctx, p.kube, addons.Ref{Kind: "Namespace", Name: it.Namespace})
	unfinished := namespace == nil || namespace.GetAnnotations()[annotations.Undeleting] != ""
	if err == nil && unfinished {
		return fmt.Errorf("it waits until hactl undelete namespace/%s has finished", it.Namespace)
	}
	return err
}

// StartsEmpty returns an error, with the ways on, if a missing object is one of the held claims or their namespace.
func StartsEmpty(missing addons.Ref, held []*corev1.ObjectReference) error {
	const kept = "it was deleted, and its data is kept: bring it back with hactl undelete %s, or start empty with hactl volume discard %s"
	for _, claim := range held {
		switch {
		case claim.UID == "": // the volume is reserved for the next claim of this name
		case stageOf(missing) == namespaces && missing.Name == claim.Namespace:
			return fmt.Errorf(kept, "namespace/"+missing.Name, missing.Name)
		case missing == addons.Ref{Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name}:
			return fmt.Errorf(kept, "-n "+claim.Namespace+" pvc/"+claim.Name, claim.Namespace+"/"+claim.Name)
		}
	}
	return nil
}

// heldClaims reads them once in a pass.
func (p *pass) heldClaims(ctx context.Context) ([]*corev1.ObjectReference, error) {
	if p.held != nil {
		return p.held, nil
	}
	all := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "v1", "kind": "PersistentVolumeList"}}
	if err := p.kube.List(ctx, all); err != nil {
		return nil, err
	}
	var err error
	p.held, err = HeldClaims(all.Items)
	return p.held, err
}

// HeldClaims returns the claims, present or deleted, of those PersistentVolumes to which keepDeleted applies.
func HeldClaims(all []unstructured.Unstructured) ([]*corev1.ObjectReference, error) {
	held := []*corev1.ObjectReference{}
	for _, o := range all {
		var v corev1.PersistentVolume
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &v); err != nil {
			return nil, err
		}
		kept := v.Annotations[annotations.ProvisionedBy] == annotations.Keeper
		if kept && v.Spec.ClaimRef != nil && v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
			held = append(held, v.Spec.ClaimRef)
		}
	}
	return held, nil
}
