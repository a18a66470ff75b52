package applier

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

// Confirmed returns the Spec to store once a user has accepted the changes that Diff has returned for spec. It has
// only the flags that those need, and limits them to their objects.
func Confirmed(spec addons.Spec, changes []Change) addons.Spec {
	var consent addons.Consent
	confirmed := spec.Disarmed()
	confirmed.SparesClaims = false
	for _, c := range changes {
		consent.Adopt, consent.Delete = append(consent.Adopt, c.Needs.Adopt...), append(consent.Delete, c.Needs.Delete...)
		confirmed.Recreate = confirmed.Recreate || c.Action == Recreate
		confirmed.SparesClaims = confirmed.SparesClaims || c.spares
	}
	if len(consent.Adopt) > 0 {
		confirmed.Adopt = true
	}
	if len(consent.Delete) > 0 {
		confirmed.Prune = spec.Prune
	}
	if confirmed.Armed() {
		confirmed.Consent = &consent
	}
	return confirmed
}

// limit gives a Consent to a record that an earlier hactl has armed. If its command has only just asked, the answer
// holds for the objects as they are now. Otherwise nobody knows what was shown, and the flags end.
func (p *pass) limit(ctx context.Context) error {
	if !p.Armed() || p.Consent != nil {
		return nil
	}
	if !p.rules.justAsked(p.last) {
		return p.amend(ctx, p.Disarmed())
	}
	review := &pass{Record: p.Record, store: p.store, kube: p.kube, rules: p.rules, previews: true}
	items, err := review.load(ctx)
	if err != nil {
		return err
	}
	changes, err := review.changes(ctx, items)
	if err != nil {
		return err
	}
	return p.amend(ctx, Confirmed(p.Spec, changes))
}

func (p *pass) amend(ctx context.Context, spec addons.Spec) error {
	return p.record(ctx, func(ctx context.Context) error {
		amended, err := p.store.Amend(ctx, p.Record, spec)
		if err == nil {
			p.Record = amended
		}
		return err
	})
}

// mayAdopt reports whether an object that belongs to no add-on may be taken over.
func (p *pass) mayAdopt(live *unstructured.Unstructured) bool {
	confirmed := p.Consent != nil && p.rules.shown(p.Consent.Adopt, live.GetUID())
	allowed := p.previews || p.Policy != addons.Managed || confirmed
	return p.Adopt && allowed
}

// consents reports whether the user has seen all that a deletion destroys. A preview is what they will see.
func (p *pass) consents(l loss) bool {
	confirmed := p.Consent != nil && !slices.ContainsFunc(l.uids, func(uid types.UID) bool { return !p.rules.shown(p.Consent.Delete, uid) })
	return p.previews || confirmed
}

// loss is what goes when one object is deleted.
type loss struct {
	uids   []types.UID  // of the object and its claims
	claims []addons.Ref // those that it owns, directly or through other objects
}

func (l loss) String() string { return l.claims[0].String() + andMore(len(l.claims)-1) }

// lossOf returns what the garbage collector would delete with an object, as far as that is data.
func (p *pass) lossOf(ctx context.Context, live *unstructured.Unstructured) (l loss, err error) {
	namespace := live.GetNamespace()
	if namespace != "" || stageOf(addons.RefOf(live)) == customResources { // no built-in kind without a namespace owns claims
		if p.owned == nil {
			p.owned = map[string]map[types.UID]loss{}
		}
		if p.owned[namespace] == nil {
			p.owned[namespace], err = p.rules.claimsByOwner(ctx, p.kube, namespace)
		}
		l = p.owned[namespace][live.GetUID()]
	}
	l.uids = slices.Concat(l.uids, []types.UID{live.GetUID()})
	return l, err
}

// claimsByOwner returns the claims in a namespace, or in all, for each of their direct and indirect owners. Those
// of a pod do not count: they are its ephemeral volumes.
func claimsByOwner(ctx context.Context, kube client.Client, namespace string) (map[types.UID]loss, error) {
	all := &metav1.PartialObjectMetadataList{APIVersion: "v1", Kind: "PersistentVolumeClaimList"}
	if err := kube.List(ctx, all, client.InNamespace(namespace)); err != nil {
		return nil, err
	}
	owned, above := map[types.UID]loss{}, map[types.UID][]metav1.OwnerReference{}
	for _, claim := range all.Items {
		for owners := claim.OwnerReferences; len(owners) > 0; owners = owners[1:] {
			owner, l := owners[0], owned[owners[0].UID]
			if owner.Kind == "Pod" || slices.Contains(l.uids, claim.UID) {
				continue
			}
			ref := addons.Ref{Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name}
			owned[owner.UID] = loss{append(l.uids, claim.UID), append(l.claims, ref)}
			if len(l.uids) == 0 {
				group := schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).Group
				live, err := get(ctx, kube, addons.Ref{Group: group, Kind: owner.Kind, Namespace: claim.Namespace, Name: owner.Name})
				if err != nil {
					return nil, err
				}
				if live != nil {
					above[owner.UID] = live.GetOwnerReferences()
				}
			}
			owners = append(owners, above[owner.UID]...)
		}
	}
	return owned, nil
}
