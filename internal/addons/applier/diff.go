package applier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/fluxcd/pkg/ssa"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons"
)

// lastApplied is where kubectl keeps a copy of the object, and so of a Secret's values.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// Action is what would happen to an object.
type Action string

// The actions.
const (
	Create    Action = "create"
	Update    Action = "update"
	Recreate  Action = "recreate" // deleted and created, since an immutable field changes
	Delete    Action = "delete"
	Keep      Action = "keep" // it differs, or the add-on no longer has it, and it stays as it is
	Unchanged Action = "unchanged"
	Refused   Action = "refused" // it is invalid, or somebody else's
)

// Change is what would happen to one object.
type Change struct {
	addons.Ref
	Index  int    `json:"-"` // in the objects; -1: the add-on no longer has it
	Action Action `json:"action"`
	// Before and After are YAML, with the values of Secrets masked; empty: it does not exist, or is unchanged.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// Reason says why it is refused or kept, or what the server could not check.
	Reason string `json:"reason,omitempty"`

	Claims []addons.Ref   `json:"-"` // those that it owns, and that are deleted with it
	Strips bool           `json:"-"` // it is adopted, and loses the fields that the manifest lacks
	Rival  string         `json:"-"` // the tool that also manages an object that is adopted
	Needs  addons.Consent `json:"-"` // see Confirmed
	spares bool           // it owns claims, and they stay
}

// Diff returns what the applier would do, in its order, if the add-on had this spec and these objects.
// The server checks each object in a dry run, so this is also their validation. It changes nothing.
func (a *API) Diff(
	ctx context.Context, store *addons.Store, name string, spec addons.Spec, objects []*unstructured.Unstructured,
) (changes []Change, err error) {
	p := &pass{Record: addons.Record{Name: name, Spec: spec}, store: store, rules: safeRules(), previews: true}
	if p.kube, err = a.client(ctx, func(*http.Request) error { return nil }); err != nil {
		return nil, err
	}
	p.inventory, err = within(ctx, func(ctx context.Context) (addons.Inventory, error) { return store.Inventory(ctx, name) })
	if err != nil && !errors.Is(err, addons.ErrUnreadable) {
		return nil, err
	}
	var items []*item
	if spec.Wanted() {
		if items, err = p.observe(ctx, objects); err != nil {
			return nil, err
		}
	}
	return p.changes(ctx, items)
}

// Live returns the cluster's versions of the objects, as far as it has them, each with the namespace of its manifest.
func (a *API) Live(ctx context.Context, objects []*unstructured.Unstructured) (all []*unstructured.Unstructured, err error) {
	kube, err := a.client(ctx, func(*http.Request) error { return nil })
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		ref := addons.RefOf(o)
		ref.Namespace = cmp.Or(ref.Namespace, metav1.NamespaceDefault) // the client drops it where the kind has none
		live, err := get(ctx, kube, ref, o.GroupVersionKind().Version)
		if err != nil {
			return nil, err
		}
		if live != nil {
			live.SetNamespace(o.GetNamespace())
			all = append(all, live)
		}
	}
	return all, nil
}

func (p *pass) changes(ctx context.Context, items []*item) (changes []Change, err error) {
	for _, it := range items {
		c := p.preview(ctx, it, changes)
		if interrupted(it.err) {
			return nil, it.err
		}
		changes = append(changes, c)
	}
	for _, ref := range p.stale(items) {
		live, v, err := p.judge(ctx, ref)
		switch {
		case err != nil:
			return nil, err
		case v.fate == deleted:
			c := Change{Ref: ref, Index: -1, Action: Delete, Before: show(masked(live)), Claims: v.loss.claims, Needs: addons.Consent{Delete: v.loss.uids}}
			if len(c.Claims) > 0 {
				c.Reason = fmt.Sprintf("%s goes with it", v.loss)
			}
			changes = append(changes, c)
		case v.fate != forgotten:
			changes = append(changes, Change{Ref: ref, Index: -1, Action: Keep, Reason: v.why, spares: len(v.loss.claims) > 0})
		}
	}
	return changes, nil
}

// preview returns the change of one item, which comes after the earlier ones.
func (p *pass) preview(ctx context.Context, it *item, earlier []Change) Change {
	c := Change{Ref: it.Ref, Index: it.index, Action: Unchanged}
	if it.shared {
		c.Reason = "it exists, and is used as it is"
		return c
	}
	if it.err == nil {
		it.err = p.dryRun(ctx, it, &c)
		for try := 1; apierrors.IsConflict(it.err) && try < conflictTries; try++ {
			if it.err = p.read(ctx, it); it.err == nil {
				it.err = p.dryRun(ctx, it, &c)
			}
		}
		switch why := p.unchecked(it, earlier); why {
		case "":
		case noNamespace:
			it.err = p.validateElsewhere(ctx, it)
		case noCRD, otherCRD:
			c.Reason, it.err = "not fully checked: "+why, validateAgainst(p.defines[kindOf(it.Ref)], it)
		default:
			c.Reason, it.err = "not checked: "+why, nil
		}
	}
	switch r, replaced := errors.AsType[replacement](it.err); {
	case replaced:
		c.Action, c.Reason, c.Claims, c.Needs.Delete = Recreate, it.reason(), r.loss.claims, r.loss.uids
		c.spares = r.dependents == metav1.DeletePropagationOrphan
	case it.err != nil:
		return Change{Ref: it.Ref, Index: it.index, Action: Refused, Reason: it.reason()}
	case c.Reason == "" && it.cleanup().FieldManagers != nil:
		c.Reason = "adopted: it also loses the fields from kubectl, Helm or kubeadm that the manifest lacks"
	case c.Reason == "" && it.live != nil:
		if _, left := it.yielding(); len(left) > 0 {
			c.Reason = "left as it is: " + left[0] + andMore(len(left)-1)
		}
	}
	switch {
	case c.Action != Unchanged && !p.mayWrite(it):
		c.Action, c.Reason = Keep, "the policy is "+string(p.Policy)
	case c.Action == Unchanged && c.Reason != "":
		c.Action = Keep
	case it.live != nil && ownerOf(it.live) == "":
		c.Needs.Adopt, c.Rival, c.Strips = []types.UID{it.live.GetUID()}, rival(it.live), c.Action == Update && it.cleanup().FieldManagers != nil
	}
	return c
}

// rival names the tool that has marked an object as its own; empty: none has.
func rival(live *unstructured.Unstructured) string {
	switch labels, annotations := live.GetLabels(), live.GetAnnotations(); {
	case annotations["argocd.argoproj.io/tracking-id"] != "" || labels["argocd.argoproj.io/instance"] != "":
		return "Argo CD"
	case labels["kustomize.toolkit.fluxcd.io/name"] != "" || labels["helm.toolkit.fluxcd.io/name"] != "":
		return "Flux"
	case annotations["meta.helm.sh/release-name"] != "":
		return "the Helm release " + annotations["meta.helm.sh/release-name"]
	}
	return ""
}

// dryRun sets c to what the server would make of the item or, if it refuses it, to the manifest.
func (p *pass) dryRun(ctx context.Context, it *item, c *Change) error {
	result, before, after, err := p.manager(it).Diff(ctx, p.body(it), ssa.DiffOptions{})
	updated, err := p.update(ctx, it, err, client.DryRunAll)
	switch {
	case updated != nil:
		c.Action, c.Before, c.After = Update, show(masked(it.live)), show(updated)
	case it.live == nil:
		c.Action, c.After = Create, show(masked(it.want))
	case err != nil:
		c.Action, c.Before, c.After = Update, show(masked(it.live)), show(masked(it.want))
	case result.Action == ssa.UnchangedAction:
		c.Action, c.Before, c.After = Unchanged, "", ""
	default:
		c.Action, c.Before, c.After = Update, show(before), show(after) // the library has masked them
	}
	if it.live != nil && !p.mayWrite(it) && apierrors.IsInvalid(err) {
		return nil
	}
	return p.explain(ctx, it, err)
}

const (
	noNamespace = "its namespace does not exist yet"
	noCRD       = "its CRD does not exist yet"
	otherCRD    = "its CRD changes"
)

// validateElsewhere returns the faults in the fields of an item whose namespace is missing, as at every first
// install. It tries one that always exists, and ignores what depends on that: policies, quotas, names in use.
func (p *pass) validateElsewhere(ctx context.Context, it *item) error {
	o := it.want.DeepCopy()
	o.SetNamespace(metav1.NamespacePublic)
	err := p.kube.Create(ctx, o, client.DryRunAll)
	refusal, _ := errors.AsType[*apierrors.StatusError](err)
	inField := func(c metav1.StatusCause) bool { return c.Field != "" }
	namesField := refusal != nil && refusal.ErrStatus.Details != nil && slices.ContainsFunc(refusal.ErrStatus.Details.Causes, inField)
	if interrupted(err) || namesField {
		return err
	}
	return nil
}

// unchecked says why it.err is no fault of the item, but comes from an earlier object that a dry run has
// not created or changed; empty: it is the item's fault.
func (p *pass) unchecked(it *item, earlier []Change) string {
	coming := func(is func(Change) bool) bool {
		return slices.ContainsFunc(earlier, func(c Change) bool { return c.Action != Unchanged && c.Action != Refused && is(c) })
	}
	switch crd := p.defines[kindOf(it.Ref)]; {
	case it.err == nil || errors.As(it.err, new(replacement)) || errors.As(it.err, new(ownershipError)) || interrupted(it.err):
	case apierrors.IsNotFound(it.err) && coming(func(c Change) bool { return c.Kind == "Namespace" && c.Name == it.Namespace && c.Action != Update }):
		return noNamespace
	case apierrors.IsInternalError(it.err) && strings.Contains(it.err.Error(), "failed calling webhook"):
		return it.reason() // the add-on may be what mends the webhook
	case crd != nil && meta.IsNoMatchError(it.err):
		return noCRD
	case crd != nil && coming(func(c Change) bool {
		return c.Action == Update && stageOf(c.Ref) == definitions && c.Name == crd.GetName()
	}):
		return otherCRD
	case it.Kind == "Pod" && apierrors.IsForbidden(it.err) && coming(func(c Change) bool { return c.Kind == "ServiceAccount" || c.Kind == "PriorityClass" }):
		return "its service account or priority class does not exist yet"
	}
	return ""
}

// masked returns the object without the values of a Secret.
func masked(o *unstructured.Unstructured) *unstructured.Unstructured {
	o = o.DeepCopy()
	for _, field := range []string{"data", "stringData"} {
		if o.Object[field] == nil || !isSecret(o) {
			continue
		}
		values, _ := o.Object[field].(map[string]any)
		for key := range values {
			values[key] = "***"
		}
		o.Object[field] = values
	}
	return o
}

// show returns the object as YAML, without what the server keeps for itself. It changes o.
func show(o *unstructured.Unstructured) string {
	strip(o)
	unstructured.RemoveNestedField(o.Object, "metadata", "annotations", lastApplied)
	out, _ := yaml.Marshal(o.Object) // it came from JSON
	return string(out)
}
