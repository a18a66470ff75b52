package helm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/addon"
)

const resourcePolicy = "helm.sh/resource-policy"

// review has all by which a change of a release is judged.
type review struct {
	current, next revision         // what helm compares
	others        map[int]revision // by their numbers: those that may have left objects behind, which helm forgets
	hooks         []hook           // those that run
	again         revision         // next as it is rendered a second time, if a hook is a Secret

	live   objects              // from look; also the release's namespace
	claims map[types.UID]string // from look; see claimOwners
}

func namespaceRef(id ID) addons.Ref { return addons.Ref{Kind: "Namespace", Name: id.Namespace} }

// look reads the cluster's versions of the review's objects.
func (c Client) look(ctx context.Context, id ID, r *review) (err error) {
	all := objects{}
	all.add("v1", "Namespace", "", id.Namespace)
	for _, other := range r.others {
		maps.Copy(all, other.objects)
	}
	maps.Copy(all, r.current.objects)
	for _, h := range slices.Concat(r.hooks, r.next.hooksAt(Upgrade)) {
		maps.Copy(all, h.objects)
	}
	maps.Copy(all, r.next.objects)
	r.live, err = c.live(ctx, id, all)
	isDropped := func(ref addons.Ref) bool { return r.next.objects[ref] == nil && ref != namespaceRef(id) }
	mayDelete := len(r.hooks) > 0 || slices.ContainsFunc(r.live.refs(), isDropped)
	if err == nil && mayDelete {
		r.claims, err = c.claimOwners(ctx, id)
	}
	return err
}

// versions returns an object as the release's revisions have it: the current one first, and then the newest.
func (r *review) versions(ref addons.Ref) []*unstructured.Unstructured {
	all := []*unstructured.Unstructured{r.current.objects[ref]}
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(r.others))) {
		all = append(all, r.others[number].objects[ref])
	}
	return slices.DeleteFunc(all, func(o *unstructured.Unstructured) bool { return o == nil })
}

// addWrites adds the objects that helm creates or changes.
func (p *Plan) addWrites(r *review, takeOver bool) {
	for _, ref := range r.next.objects.refs() {
		live, wanted, versions := r.live[ref], r.next.objects[ref], r.versions(ref)
		if live == nil {
			p.change(ref, applier.Create, "", nil, wanted)
			continue
		}
		before := cmp.Or(cmp.Or(versions...), shaped(live, wanted))
		if !reflect.DeepEqual(before, wanted) {
			p.change(ref, applier.Update, "", before, wanted)
		}
		p.checkOwner(ref, live, takeOver || !covers(live.Object, wanted.Object))
		if takeOver {
			versions = nil
		}
		p.checkOverwrite(ref, live, wanted, versions)
	}
}

func (p *Plan) checkOwner(ref addons.Ref, live *unstructured.Unstructured, asks bool) {
	say := p.remark
	if asks {
		say = p.risk
	}
	if owner := otherOwner(live, p.id); owner != "" && owner != "add-on "+p.Name {
		say("%s belongs to %s, which may change or delete it", ref, owner)
	}
}

// hasValue reports whether one of a Secret's known versions has its live value for a key.
func hasValue(known []*unstructured.Unstructured, live *unstructured.Unstructured, key string) bool {
	return slices.ContainsFunc(known, func(o *unstructured.Unstructured) bool { return secretData(o)[key] == secretData(live)[key] })
}

// checkOverwrite names what a live object loses, as far as a comparison with its known versions does not show that.
func (p *Plan) checkOverwrite(ref addons.Ref, live, wanted *unstructured.Unstructured, known []*unstructured.Unstructured) {
	for _, key := range changedKeys(live, wanted) {
		switch {
		case hasValue(known, live, key):
		case secretData(wanted)[key] == "" && hasValue(known, wanted, key): // a placeholder, which a controller fills
			p.remark("%s was filled in the cluster, and helm may empty its %s again", ref, key)
		default:
			p.risk("%s gets another %s; to keep the one in use, set it in the values", ref, key)
		}
	}
	var manifests []any
	for _, o := range known {
		manifests = append(manifests, o.Object)
	}
	if paths := edited(live.Object, wanted.Object, manifests); len(paths) > 0 && len(known) > 0 && ref.Kind != "Secret" {
		p.remark("%s was changed in the cluster, and helm may overwrite %s", ref, some(paths))
	}
	if dropsClaims(live, wanted) {
		p.risk("%s gets fewer replicas, and deletes their claims", ref)
	}
}

func dropsClaims(live, wanted *unstructured.Unstructured) bool {
	policy, _, _ := unstructured.NestedString(wanted.Object, "spec", "persistentVolumeClaimRetentionPolicy", "whenScaled")
	have, _, _ := unstructured.NestedFloat64(live.Object, "spec", "replicas")
	want, isSet, _ := unstructured.NestedFloat64(wanted.Object, "spec", "replicas")
	return policy == "Delete" && isSet && want < have
}

// addDeletions adds the objects that helm deletes. It refuses an object that has a new owner, which helm does not check.
func (c Client) addDeletions(p *Plan, r *review) error {
	for _, ref := range r.current.objects.refs() {
		live := r.live[ref]
		if live == nil || r.next.objects[ref] != nil {
			continue
		}
		isKept := live.GetAnnotations()[resourcePolicy] == "keep" // an upgrade reads the cluster's object, and an uninstall the chart's
		if p.Release.Action == Uninstall {
			isKept = r.current.spared[ref] != nil
		}
		switch owner := otherOwner(live, p.id); {
		case isKept:
			p.change(ref, applier.Keep, resourcePolicy, nil, nil)
		case owner != "":
			return c.hasNewOwner(p, ref, owner)
		default:
			p.change(ref, applier.Delete, "", r.current.objects[ref], nil)
			p.checkLoss(r, ref)
		}
	}
	return nil
}

// checkLoss names the data that is deleted with a live object.
func (p *Plan) checkLoss(r *review, ref addons.Ref) {
	if claim := r.claims[r.live[ref].GetUID()]; holdsData(r.live[ref]) {
		p.risk("%s is deleted, with its data", ref)
	} else if claim != "" {
		p.risk("%s is deleted, with the claims that it owns, such as %s", ref, claim)
	}
}

func (c Client) hasNewOwner(p *Plan, ref addons.Ref, owner string) error {
	refusal := exitcode.Errorf(exitcode.Refused, "the %s of release %s would delete %s, which now belongs to %s", p.Release.Action, p.id, ref, owner)
	if p.Release.Action == Upgrade {
		return refusal.WithHint("%s; then apply again", c.kubectlFor(p.id, "annotate --overwrite", ref)+" "+resourcePolicy+"=keep")
	}
	return refusal.WithHint("%s; that forgets the release, and keeps its objects", c.forget(p.id))
}

func (c Client) forget(id ID) string {
	return c.command("kubectl delete secret -l owner=helm,name="+id.Name, id)
}

// kubectlFor returns a command that the user is to type. It names the group, because several may have the kind.
func (c Client) kubectlFor(id ID, verb string, ref addons.Ref) string {
	resource := strings.TrimSuffix(strings.ToLower(ref.Kind)+"."+ref.Group, ".")
	return c.command(fmt.Sprintf("kubectl %s %s %s", verb, resource, ref.Name), ID{Namespace: cmp.Or(ref.Namespace, id.Namespace)})
}

func (p *Plan) change(ref addons.Ref, action applier.Action, reason string, before, after *unstructured.Unstructured) {
	diff := addon.Unified(masked(before, nil), masked(after, changedKeys(before, after)))
	p.Changes = append(p.Changes, addon.Change{Ref: ref, Action: action, Reason: reason, Diff: diff})
}

// some names the first few of many things.
func some[T any](all []T) string {
	const few = 3
	var names []string
	for _, item := range all[:min(few, len(all))] {
		names = append(names, strings.TrimPrefix(fmt.Sprint(item), "."))
	}
	if len(all) > few {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(all)-few)
	}
	return strings.Join(names, ", ")
}
