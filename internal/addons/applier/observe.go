package applier

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fluxcd/pkg/ssa"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/kube/stored"
)

// annotationReplicas is the number of replicas that the manifest asked for when it was last applied.
const annotationReplicas = "hactl.dev/replicas"

// item is an object of the add-on.
type item struct {
	addons.Ref
	index  int                        // in the add-on's objects
	want   *unstructured.Unstructured // as it is applied
	live   *unstructured.Unstructured // nil: it does not exist
	shared bool                       // a namespace that exists and is not this add-on's: it is used as it is
	err    error                      // why it cannot be applied; a claimed if it is somebody else's

	// These two are only set for an object with annotationCAFrom.
	lacksCA bool // live has no caBundle
	newCA   bool // want has another caBundle than live
}

// terminating reports whether the object exists, and its deletion has begun.
func (it *item) terminating() bool { return it.live != nil && it.live.GetDeletionTimestamp() != nil }

// needsPods reports whether applying the item makes the API servers begin to call, or to verify, the add-on's pods.
func (it *item) needsPods() bool {
	isNewWebhook := it.live == nil && stageOf(it.Ref) == webhooks
	return isNewWebhook || it.lacksCA
}

// ownershipError is the error for an object that is somebody else's.
type ownershipError string

func (c ownershipError) Error() string { return string(c) }

// observe returns the add-on's objects in the order of applying, each with what Kubernetes has.
func (p *pass) observe(ctx context.Context, objects []*unstructured.Unstructured) ([]*item, error) {
	p.defines = map[schema.GroupKind]*unstructured.Unstructured{}
	for _, o := range objects {
		if stageOf(addons.RefOf(o)) == definitions {
			p.defines[definedBy(o)] = o
		}
	}
	items, seen := make([]*item, len(objects)), map[addons.Ref]bool{}
	for i, o := range objects {
		it := &item{index: i, want: prepare(o, p.Name)}
		it.err = p.place(it.want)
		it.Ref = addons.RefOf(it.want)
		if it.err == nil && seen[it.Ref] {
			it.err = errors.New("the add-on has it twice")
		}
		if it.err == nil {
			it.err = checkIgnored(it.want)
		}
		if it.err == nil {
			it.err = p.read(ctx, it)
		}
		if interrupted(it.err) {
			return nil, it.err
		}
		items[i], seen[it.Ref] = it, true
	}
	for _, it := range items {
		p.injectCA(it, items)
	}
	slices.SortStableFunc(items, func(a, b *item) int { return order(a.Ref, b.Ref) })
	return items, nil
}

func order(a, b addons.Ref) int {
	switch x, y := kindOf(a), kindOf(b); {
	case stageOf(a) != stageOf(b) || x == y:
		return cmp.Compare(stageOf(a), stageOf(b))
	case ssa.IsLessThan(x, y):
		return -1
	}
	return 1
}

// place gives a namespaced object a namespace, and takes it from any other.
func (p *pass) place(o *unstructured.Unstructured) error {
	gvk := o.GroupVersionKind()
	var namespaced bool
	if crd := p.defines[gvk.GroupKind()]; crd != nil {
		namespaced = text(crd, "spec", "scope") == "Namespaced"
	} else {
		mapping, err := p.kube.RESTMapper().RESTMapping(gvk.GroupKind(), gvk.Version)
		if meta.IsNoMatchError(err) {
			return fmt.Errorf("the cluster has no kind %s in %s: is its CRD missing?", gvk.Kind, gvk.GroupVersion())
		} else if err != nil {
			return err
		}
		namespaced = mapping.Scope.Name() == meta.RESTScopeNameNamespace
	}
	if namespaced {
		o.SetNamespace(cmp.Or(o.GetNamespace(), "default"))
	} else {
		o.SetNamespace("")
	}
	return nil
}

// read sets it.live, and returns a claimed if the object is somebody else's.
func (p *pass) read(ctx context.Context, it *item) (err error) {
	if it.live, err = get(ctx, p.kube, it.Ref, it.want.GroupVersionKind().Version); err != nil || it.live == nil {
		return err
	}
	switch owner := ownerOf(it.live); {
	case owner == p.Name, owner == "" && p.mayAdopt(it.live) && !it.bareNamespace():
		return nil
	case owner != "":
		others, err := p.others(ctx)
		if err != nil || !others.wants(owner, it.Ref) {
			return err // it moves here
		}
		it.shared = stageOf(it.Ref) == namespaces
		if !it.shared {
			return ownershipError("it belongs to add-on " + owner + ": remove it from one of the two" +
				p.advice("", "; if that add-on has a new name, run hactl addon rm OLD --prune none, and add --take-over "+p.Name))
		}
	case stageOf(it.Ref) == namespaces:
		it.shared = true
	case p.BuiltIn:
		return ownershipError(fmt.Sprintf("it exists, and belongs to no add-on: "+
			"keep yours with hactl addon disable %[1]s, or replace it with hactl addon enable %[1]s --take-over", p.Name))
	default:
		return ownershipError("it exists, and belongs to no add-on: delete it, or take it over with " + p.advice("--take-over", "--take-over "+p.Name))
	}
	return nil
}

// advice chooses between the words for hactl addon and those for hactl apply, whose flags differ.
func (p *pass) advice(byHand, fromFile string) string {
	if p.FromFile {
		return fromFile
	}
	return byHand
}

// bareNamespace reports whether the item only asks that a namespace exists, as --create-namespace does.
func (it *item) bareNamespace() bool {
	return stageOf(it.Ref) == namespaces && len(it.want.GetLabels()) == 1 && len(it.want.GetAnnotations()) == 0 // the label is ours
}

func ownerOf(live *unstructured.Unstructured) string { return live.GetLabels()[addons.Label] }

// prepare returns a copy of the object with the add-on's label, and without what only the server may set.
func prepare(o *unstructured.Unstructured, addon string) *unstructured.Unstructured {
	o = o.DeepCopy()
	strip(o)
	dropPlaceholders(o)
	set(o.Object, addon, "metadata", "labels", addons.Label)
	if n, found, _ := unstructured.NestedInt64(o.Object, "spec", "replicas"); found {
		set(o.Object, strconv.FormatInt(n, 10), "metadata", "annotations", annotationReplicas)
	}
	if plain, ok := o.Object["stringData"].(map[string]any); ok && isSecret(o) {
		// The server keeps no owner for stringData, so it would never remove a key.
		for key, value := range plain {
			if s, ok := value.(string); ok {
				set(o.Object, base64.StdEncoding.EncodeToString([]byte(s)), "data", key)
				delete(plain, key)
			}
		}
		if len(plain) == 0 {
			delete(o.Object, "stringData")
		}
	}
	return o
}

// dropPlaceholders removes the empty values that manifests have where a controller writes. Applying them
// would undo its work at each pass.
func dropPlaceholders(o *unstructured.Unstructured) {
	dropCA := func(m map[string]any, path ...string) {
		path = append(path, "caBundle")
		ca, found, _ := unstructured.NestedFieldNoCopy(m, path...)
		empty := ca == nil || ca == "" || ca == "Cg==" // a newline
		if found && empty {
			unstructured.RemoveNestedField(m, path...)
		}
	}
	switch ref := addons.RefOf(o); {
	case stageOf(ref) == definitions:
		dropCA(o.Object, "spec", "conversion", "webhook", "clientConfig")
	case stageOf(ref) == webhooks:
		dropCA(o.Object, "spec")
		for _, hook := range stored.Items(o.Object, "webhooks") {
			dropCA(hook, "clientConfig")
		}
	case ref.Kind == "ClusterRole" && o.Object["aggregationRule"] != nil:
		delete(o.Object, "rules")
	}
}

func strip(o *unstructured.Unstructured) {
	delete(o.Object, "status")
	for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink"} {
		unstructured.RemoveNestedField(o.Object, "metadata", field)
	}
}

// set is unstructured.SetNestedField for manifests, in which an empty map is often null. Anything
// else in the way is left for the server to refuse.
func set(m map[string]any, value string, path ...string) {
	if len(path) == 1 {
		m[path[0]] = value
		return
	}
	if m[path[0]] == nil {
		m[path[0]] = map[string]any{}
	}
	if below, ok := m[path[0]].(map[string]any); ok {
		set(below, value, path[1:]...)
	}
}

// body returns what to send for the item. It holds only for the version of the object that was read.
// If somebody has scaled the object, their number stays until the manifest's own changes.
func (p *pass) body(it *item) (o *unstructured.Unstructured) {
	if it.live == nil {
		o = it.want.DeepCopy()
	} else {
		o, _ = it.yielding()
	}
	if p.holdsBackTTL(it) {
		unstructured.RemoveNestedField(o.Object, "spec", ttlField)
	}
	if it.live == nil {
		return o
	}
	o.SetUID(it.live.GetUID())
	o.SetResourceVersion(it.live.GetResourceVersion())
	asked := o.GetAnnotations()[annotationReplicas]
	if n, found, _ := unstructured.NestedInt64(it.live.Object, "spec", "replicas"); found && asked != "" && asked == it.live.GetAnnotations()[annotationReplicas] {
		_ = unstructured.SetNestedField(o.Object, n, "spec", "replicas") // the annotation says that the field is there
	}
	return o
}

func isSecret(o *unstructured.Unstructured) bool {
	return o.GetKind() == "Secret" && o.GetAPIVersion() == "v1"
}

// reason returns it.err as text, without the values of a Secret: the server quotes what it refuses.
func (it *item) reason() string {
	why := it.err.Error()
	if !isSecret(it.want) {
		return why
	}
	var hide func(any)
	hide = func(value any) {
		switch v := value.(type) {
		case nil:
		case map[string]any:
			for _, below := range v {
				hide(below)
			}
		case []any:
			for _, below := range v {
				hide(below)
			}
		default:
			encoded := fmt.Sprint(v)
			plain, _ := base64.StdEncoding.DecodeString(encoded)
			for _, s := range []string{encoded, string(plain)} {
				if len(s) >= 4 { // shorter ones are in any sentence
					why = strings.ReplaceAll(why, s, "***")
				}
			}
		}
	}
	hide(it.want.Object["data"])
	hide(it.want.Object["stringData"])
	return why
}
