package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/annotations"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// SelectedNode is the annotation that names a volume's node. The node affinity has the node's host name, which can differ.
const SelectedNode = "local.path.provisioner/selected-node"

// Who deletes a volume.
const (
	ProvisionedBy = annotations.ProvisionedBy
	Provisioner   = annotations.Provisioner
	Keeper        = annotations.Keeper
)

// Volume is a PersistentVolume.
type Volume corev1.PersistentVolume

// List returns the volumes that the provisioner has made on nodes.
func List(ctx context.Context, api *apiclient.Client) ([]*Volume, error) {
	all, err := apiclient.List[*Volume](ctx, api, apiclient.Volumes, nil)
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	return slices.DeleteFunc(all, func(v *Volume) bool {
		provisioned := v.Held() || v.Annotations[ProvisionedBy] == Provisioner
		return v.Node() == "" || !provisioned
	}), nil
}

// Node returns the name of its node.
func (v *Volume) Node() string { return v.Annotations[SelectedNode] }

// Path returns its directory.
func (v *Volume) Path() string {
	switch {
	case v.Spec.Local != nil:
		return v.Spec.Local.Path
	case v.Spec.HostPath != nil:
		return v.Spec.HostPath.Path
	}
	return ""
}

// Claim returns NAMESPACE/NAME of its claim, or else its own name.
func (v *Volume) Claim() string {
	if ref := v.Spec.ClaimRef; ref != nil {
		return ref.Namespace + "/" + ref.Name
	}
	return v.Name
}

// Held reports whether it outlasts its claim, because of keepDeleted.
func (v *Volume) Held() bool { return v.Annotations[ProvisionedBy] == Keeper }

// Deleted returns when its claim was deleted; zero: the volume is in use, reserved or retained.
func (v *Volume) Deleted() time.Time {
	ref, since := v.Spec.ClaimRef, v.Status.LastPhaseTransitionTime
	if v.Status.Phase != corev1.VolumeReleased || since == nil || ref == nil || ref.UID == "" ||
		v.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
		return time.Time{}
	}
	return since.UTC()
}

// Kept reports whether it only exists because of keepDeleted.
func (v *Volume) Kept() bool { return v.Held() && !v.Deleted().IsZero() }

// Annotate sets an annotation, or removes it if the value is nil. It fails if the volume has changed since it was read.
func (v *Volume) Annotate(ctx context.Context, api *apiclient.Client, key string, value any) error {
	metadata := map[string]any{"resourceVersion": v.ResourceVersion, "annotations": map[string]any{key: value}}
	if err := api.Patch(ctx, apiclient.Volumes, v.Name, map[string]any{"metadata": metadata}); err != nil {
		return fmt.Errorf("annotate volume %s of %s: %w", v.Name, v.Claim(), err)
	}
	return nil
}
