package helm

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
)

// leftovers returns the release's live objects that only other revisions have, so that helm never deletes them.
func (r *review) leftovers(id ID) objects {
	left := maps.Clone(r.live)
	known := map[*unstructured.Unstructured]bool{} // not by Ref: a revision may give a namespace to an object that has none
	for _, ref := range slices.Concat(r.current.objects.refs(), r.next.objects.refs()) {
		known[r.live[ref]] = true
	}
	maps.DeleteFunc(left, func(ref addons.Ref, live *unstructured.Unstructured) bool {
		return len(r.versions(ref)) == 0 || known[live] || !isDisposable(live, id)
	})
	return left
}

func isDisposable(live *unstructured.Unstructured, id ID) bool {
	isOwn := ownerOf(live) == id && otherOwner(live, id) == ""
	return isOwn && live.GetAnnotations()[resourcePolicy] == "" && live.GetDeletionTimestamp() == nil
}

// addLeftovers returns the step that deletes them, as helm would do with the objects of a revision that it knows.
func (c Client) addLeftovers(p *Plan, r *review) func(context.Context) error {
	left := r.leftovers(p.id)
	for _, ref := range left.refs() {
		p.change(ref, applier.Delete, "left behind by a failure", r.versions(ref)[0], nil)
		p.checkLoss(r, ref)
	}
	return func(ctx context.Context) error {
		live, err := c.live(ctx, p.id, left) // by now, a hook or somebody else may have the name
		maps.DeleteFunc(live, func(_ addons.Ref, o *unstructured.Unstructured) bool { return !isDisposable(o, p.id) })
		if err == nil && len(live) > 0 {
			_, err = c.Kubectl(ctx, live.names(p.id.Namespace), "delete", "--filename=-", "--ignore-not-found", "--wait=false")
		}
		return err
	}
}

// restored returns those live objects that differ without the changes of the revisions that have failed since the deployed one.
func (r *review) restored(live objects, deployed int) objects {
	all := objects{}
	for ref, o := range live {
		wanted := r.next.objects[ref]
		if wanted == nil {
			continue
		}
		good := wanted // helm compares an object that is new to it with itself
		if current := r.current.objects[ref]; current != nil {
			good = current
		}
		var fields any = o.Object
		for _, number := range slices.Backward(slices.Sorted(maps.Keys(r.others))) {
			if failed := r.others[number].objects[ref]; failed != nil && number > deployed {
				fields = undone("", fields, failed.Object, good.Object, wanted.Object)
			}
		}
		if next := (&unstructured.Unstructured{Object: fields.(map[string]any)}); !covers(next.Object, o.Object) || !covers(o.Object, next.Object) {
			all[ref] = next
		}
	}
	return all
}

// addUndoing has those changes undone before helm's work, because they may keep the pods from getting ready. With
// server-side apply, helm undoes them itself.
func (c Client) addUndoing(p *Plan, r *review, deployed int, serverSide bool) {
	shown := r.restored(r.live, deployed)
	for _, ref := range shown.refs() {
		p.change(ref, applier.Update, "undoes a failed revision", r.live[ref], shown[ref])
	}
	if serverSide || len(shown) == 0 {
		return
	}
	p.before = append(p.before, func(ctx context.Context) error {
		live, err := c.live(ctx, p.id, shown) // the question may have taken long
		if err != nil {
			return err
		}
		restored := r.restored(live, deployed)
		for _, o := range restored {
			o.SetResourceVersion("") // a controller's new status is no conflict
		}
		if err := c.write(ctx, p.id, restored, "replace", "--field-manager=helm"); err != nil { // a field may be immutable
			c.Warn(fmt.Sprintf("not all changes of a failed revision are undone: %v", err))
		}
		return nil
	})
}
