package undelete

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
	local "github.com/hactl/hactl/internal/volumes"
)

// reusable returns the volume that old is today, or nil if it has to be created. It returns an error if old's
// claim cannot have it back. That claim must not exist.
func reusable(old *corev1.PersistentVolume, live []corev1.PersistentVolume) (*corev1.PersistentVolume, error) {
	i := slices.IndexFunc(live, func(v corev1.PersistentVolume) bool { return v.Name == old.Name })
	if i < 0 {
		if old.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
			return nil, fmt.Errorf("volume %s was deleted with its data", old.Name)
		}
		if i := slices.IndexFunc(live, func(v corev1.PersistentVolume) bool { return sameStorage(old, &v) }); i >= 0 {
			return nil, fmt.Errorf("the storage of volume %s now belongs to volume %s", old.Name, live[i].Name)
		}
		return nil, nil
	}
	v, was := &live[i], old.Spec.ClaimRef
	ref := v.Spec.ClaimRef
	sameClaim := ref != nil && was != nil && ref.Namespace == was.Namespace && ref.Name == was.Name
	switch {
	case !sameStorage(old, v):
		return nil, fmt.Errorf("volume %s is now other storage", v.Name)
	case ref != nil && !sameClaim:
		return nil, fmt.Errorf("volume %s now belongs to the claim %s/%s", v.Name, ref.Namespace, ref.Name)
	case v.DeletionTimestamp != nil:
		return nil, fmt.Errorf("volume %s is being deleted", v.Name)
	case !outlasts(v) && ref != nil && ref.UID != "":
		return nil, fmt.Errorf("volume %s is being deleted with its data, unless you set its reclaim policy to Retain in time", v.Name)
	}
	return v, nil
}

// outlasts reports whether v stays when its claim is deleted.
func outlasts(v *corev1.PersistentVolume) bool {
	return v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain || (*local.Volume)(v).Held()
}

// guards reports whether the step's object is a namespace that stays marked as unfinished to the end. Meanwhile, add-ons
// create nothing in it.
func (s *session) guards(step *Step) bool {
	if step.old.Type() != "namespaces" {
		return false
	}
	return step.Action == Update || slices.ContainsFunc(s.volumes, func(v corev1.PersistentVolume) bool {
		return (*local.Volume)(&v).Held() && v.Spec.ClaimRef != nil && v.Spec.ClaimRef.Namespace == step.old.Name
	})
}

func sameStorage(a, b *corev1.PersistentVolume) bool {
	if x, y := a.Spec.CSI, b.Spec.CSI; x != nil && y != nil {
		return x.Driver == y.Driver && x.VolumeHandle == y.VolumeHandle
	}
	return reflect.DeepEqual(a.Spec.PersistentVolumeSource, b.Spec.PersistentVolumeSource) && reflect.DeepEqual(a.Spec.NodeAffinity, b.Spec.NodeAffinity)
}

// reservation returns the merge patch that reserves v for a claim's name. It fails if v has changed since.
func reservation(v *corev1.PersistentVolume, namespace, claim string) map[string]any {
	return map[string]any{
		"metadata": map[string]any{"resourceVersion": v.ResourceVersion},
		"spec":     map[string]any{"claimRef": map[string]any{"namespace": namespace, "name": claim, "uid": nil, "resourceVersion": nil}},
	}
}

// listVolumes lists today's volumes, once.
func (s *session) listVolumes(ctx context.Context) (err error) {
	if s.volumes != nil {
		return nil
	}
	s.volumes, err = apiclient.List[corev1.PersistentVolume](ctx, s.api, apiclient.Volumes, nil)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	return nil
}

// oldVolume returns a volume of the past; nil: there was none that can be read. It also lists today's.
func (s *session) oldVolume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	if err := s.listVolumes(ctx); err != nil {
		return nil, err
	}
	if o := s.found.State[stored.Key{Resource: volumes, Name: name}]; o != nil {
		v := &corev1.PersistentVolume{}
		if content, _, err := o.Content(); err == nil {
			return v, runtime.DefaultUnstructuredConverter.FromUnstructured(content.Object, v)
		}
	}
	return nil, nil
}

// planVolume decides whether a volume that is gone can come back.
func (s *session) planVolume(ctx context.Context, step *Step) error {
	old, err := s.oldVolume(ctx, step.old.Name)
	if err != nil {
		return err
	}
	if _, err := reusable(old, s.volumes); err != nil {
		step.Action, step.Note = Lost, err.Error()
		return nil
	}
	ref := old.Spec.ClaimRef
	if ref == nil {
		return nil
	}
	claim, err := s.get(ctx, apiclient.VolumeClaims.In(ref.Namespace), ref.Name)
	if claim != nil && claim.GetUID() == ref.UID { // a claim that was bound only takes a volume that has its UID
		step.spec = map[string]string{"claimRef.uid": string(ref.UID)}
	}
	return err
}

// planClaim decides which volume a claim gets that is gone, and that named this one.
func (s *session) planClaim(ctx context.Context, step *Step, name string) error {
	claim := step.old
	old, err := s.oldVolume(ctx, name)
	if err != nil {
		return err
	}
	bound := func(v corev1.PersistentVolume) bool {
		return v.Spec.ClaimRef != nil && v.Spec.ClaimRef.UID == claim.UID
	}
	if i := slices.IndexFunc(s.volumes, bound); i >= 0 { // also if it was bound after the backup
		old = &s.volumes[i]
	} else if old == nil || !bound(*old) {
		if s.found.Stale {
			step.note("it had no volume then; the data of a later one is lost")
		}
		return nil
	}
	key := stored.Key{Resource: volumes, Name: old.Name}
	live, err := reusable(old, s.volumes)
	if s.unwanted(key) {
		err = fmt.Errorf("--without leaves volume %s out", old.Name)
	}
	switch {
	case err != nil:
		s.steps[key] = &Step{Action: Lost, Object: key.Word("PersistentVolume"), Note: err.Error(), old: &past.Object{Key: key}}
		step.spec = map[string]string{"volumeName": ""}
		step.note("it comes back EMPTY, without volume %s", old.Name)
		if (*local.Volume)(old).Node() != "" {
			step.note(`addons.storage.backup may still have copies: see "With restic alone" in docs/volumes.md`)
		}
		return nil
	case live == nil:
		_, err = s.add(ctx, s.found.State[key])
	case live.Spec.ClaimRef == nil || live.Spec.ClaimRef.UID != "":
		s.steps[key] = &Step{
			Action: Update, Object: key.Word("PersistentVolume"), Note: "it is reserved for " + claim.String(),
			old: &past.Object{Key: key}, in: apiclient.Volumes, patch: reservation(live, claim.Namespace, claim.Name),
		}
	}
	step.spec = map[string]string{"volumeName": old.Name}
	step.note("it gets its volume %s back", old.Name)
	return err
}

// rescue returns the command that saves the data of the claims that are still being deleted; empty: none is in danger.
func (s *session) rescue(ctx context.Context) string {
	live, _ := apiclient.List[corev1.PersistentVolume](ctx, s.api, apiclient.Volumes, nil) // it is only advice
	var names []string
	for _, v := range live {
		if ref := v.Spec.ClaimRef; ref != nil && s.taken[s.byUID[ref.UID]] && !outlasts(&v) {
			names = append(names, plain.Word(v.Name))
		}
	}
	if names == nil {
		return ""
	}
	return "data is about to be deleted; to keep it, run this now: kubectl patch pv " + strings.Join(names, " ") +
		` -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'`
}
