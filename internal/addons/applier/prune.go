package applier

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

// fate is what becomes of an object that the add-on no longer has.
type fate int

const (
	forgotten fate = iota // it is gone, or somebody else's
	kept                  // it stays, also in the inventory
	released              // it stays, and gets another add-on's label or none
	deleted
)

// verdict is an object's fate, and the reason for any but deleted.
type verdict struct {
	fate
	why  string
	heir string // of one that is released
	loss loss   // of one that is deleted, or kept because of its claims
}

// decide says what becomes of an object in the inventory that the add-on no longer has. live is nil if
// it does not exist.
func decide(r addons.Record, live *unstructured.Unstructured, others claims) verdict {
	if live == nil || ownerOf(live) != r.Name {
		return verdict{fate: forgotten}
	}
	ref := addons.RefOf(live)
	precious := holdsData(ref) || live.GetAnnotations()["helm.sh/resource-policy"] == "keep"
	switch heir, dependent := others.heir(ref), others.dependent(live); {
	case r.Policy == addons.LeaveAlone, r.Policy == addons.CreateOnce && r.Wanted():
		return verdict{fate: kept, why: "the policy is " + string(r.Policy)}
	case heir != "":
		return verdict{fate: released, why: "it moves to add-on " + heir, heir: heir}
	case r.Prune == addons.PruneNone:
		return verdict{fate: released, why: "it will belong to no add-on"}
	case dependent != "":
		return verdict{fate: kept, why: "add-on " + dependent + " needs it"}
	case precious && r.Prune != addons.PruneAll:
		return verdict{fate: kept, why: "it may hold data: only --prune all deletes it"}
	}
	return verdict{fate: deleted}
}

// stale returns what is in the inventory and not among the items, in the order of pruning.
func (p *pass) stale(items []*item) []addons.Ref {
	wanted := map[addons.Ref]bool{}
	for _, it := range items {
		wanted[it.Ref] = true
	}
	refs := slices.DeleteFunc(slices.Clone(p.inventory.Objects), func(r addons.Ref) bool { return wanted[r] })
	slices.SortStableFunc(refs, func(a, b addons.Ref) int { return order(b, a) })
	return refs
}

// judge reads an object, and decides about it.
func (p *pass) judge(ctx context.Context, ref addons.Ref) (*unstructured.Unstructured, verdict, error) {
	live, err := get(ctx, p.kube, ref)
	if err != nil || live == nil {
		return nil, verdict{fate: forgotten}, err
	}
	others, err := p.others(ctx)
	if err != nil {
		return nil, verdict{}, err
	}
	v := p.rules.decide(p.Record, live, others)
	if v.fate != deleted || live.GetDeletionTimestamp() != nil {
		return live, v, nil
	}
	l, err := p.lossOf(ctx, live)
	r := p.Record
	if r.Prune == addons.PruneAll && !p.consents(l) {
		r.Prune = addons.PruneSafe
	}
	if r.Prune != addons.PruneAll && len(l.claims) > 0 {
		return live, verdict{fate: kept, why: fmt.Sprintf("it owns %s: only --prune all deletes them", l), loss: l}, err
	}
	v = p.rules.decide(r, live, others)
	v.loss = l
	return live, v, err
}

// prune deletes the stale objects, and returns those that can leave the inventory. It begins a stage
// only when the objects of the previous one are gone.
func (p *pass) prune(ctx context.Context, stale []addons.Ref) (done map[addons.Ref]bool, err error) {
	done = map[addons.Ref]bool{}
	for i, ref := range stale {
		if len(p.leaving) > 0 && stageOf(ref) != stageOf(stale[i-1]) {
			break
		}
		done[ref], err = p.pruneOne(ctx, ref)
		for try := 1; apierrors.IsConflict(err) && try < conflictTries; try++ {
			done[ref], err = p.pruneOne(ctx, ref)
		}
		if err != nil {
			return done, fmt.Errorf("prune %s: %w", ref, err)
		}
	}
	return done, nil
}

func (p *pass) pruneOne(ctx context.Context, ref addons.Ref) (done bool, err error) {
	live, v, err := p.judge(ctx, ref)
	switch {
	case err != nil:
		return false, err
	case v.fate == forgotten:
		return true, nil
	case v.fate == kept:
		p.kept = append(p.kept, ref)
		return false, nil
	case v.fate == released:
		done, err = p.release(ctx, live, v.heir)
	case live.GetDeletionTimestamp() == nil:
		if err = p.delete(ctx, live, metav1.DeletePropagationBackground); err == nil {
			live, err = get(ctx, p.kube, ref)
			done = err == nil && live == nil
		}
	}
	if err == nil && !done {
		p.leaving = append(p.leaving, ref)
	}
	return done, err
}

// release labels an object as the heir's, once it is in the heir's inventory, or as nobody's.
func (p *pass) release(ctx context.Context, live *unstructured.Unstructured, heir string) (done bool, err error) {
	next := live.DeepCopy()
	unstructured.RemoveNestedField(next.Object, "metadata", "labels", addons.Label)
	if heir != "" {
		inv, err := within(ctx, func(ctx context.Context) (addons.Inventory, error) { return p.store.Inventory(ctx, heir) })
		if err != nil || !slices.Contains(inv.Objects, addons.RefOf(live)) {
			return false, err
		}
		set(next.Object, heir, "metadata", "labels", addons.Label)
	}
	err = p.kube.Patch(ctx, next, client.MergeFromWithOptions(live, client.MergeFromWithOptimisticLock{}), client.FieldOwner(fieldManager))
	return err == nil, err
}

// delete deletes an object, unless etcd says that this pass is no longer the one that counts.
func (p *pass) delete(ctx context.Context, live *unstructured.Unstructured, dependents metav1.DeletionPropagation) error {
	if err := p.record(ctx, p.fenced().Check); err != nil {
		return err
	}
	return remove(ctx, p.kube, live, dependents)
}
