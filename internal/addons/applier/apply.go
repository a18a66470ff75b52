package applier

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/fluxcd/pkg/ssa"
	ssaerrors "github.com/fluxcd/pkg/ssa/errors"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/stored"
)

const (
	fieldManager = "hactl"
	// conflictTries is how often in a pass an object is read again because it has just changed, as a
	// workload's status does while it starts.
	conflictTries = 5
	// establishTime is how long a pass waits for a CRD. The next pass waits again.
	establishTime = 30 * time.Second
)

// formerManagers own the fields of an object that was installed by hand. When it is adopted their fields
// become ours, so that those which the manifest lacks are removed.
var formerManagers = []ssa.FieldManager{
	{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
	{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
	{Name: "kubeadm", OperationType: metav1.ManagedFieldsOperationUpdate},
	{Name: "helm", OperationType: metav1.ManagedFieldsOperationUpdate},
	{Name: "helm", OperationType: metav1.ManagedFieldsOperationApply},
}

// cleanup returns what adopting the item removes. No dry run shows that, so it spares what may exist nowhere
// else, such as a Secret's keys or a namespace's Pod Security labels.
func (it *item) cleanup() (opts ssa.ApplyCleanupOptions) {
	if it.live == nil || ownerOf(it.live) != "" {
		return opts
	}
	opts.Annotations = []string{lastApplied}
	if !holdsData(it.Ref) && !isSecret(it.want) {
		opts.FieldManagers = formerManagers
	}
	return opts
}

// apply applies the items in order, and sets their errors. An item that fails holds up only the webhooks.
func (p *pass) apply(ctx context.Context, items []*item) error {
	for i, it := range items {
		if i > 0 && stageOf(items[i-1].Ref) == definitions && stageOf(it.Ref) != definitions {
			p.establish(ctx, items[:i])
		}
		if it.err != nil || it.shared || p.finished(it) {
			continue
		}
		// The pods of an earlier release have no certificate from the CA, so verifying begins when they are replaced.
		early := it.needsPods() && !p.canServe(it, items[:i])
		awaitsCA := it.lacksCA && !it.newCA
		if early || awaitsCA {
			continue
		}
		it.err = p.converge(ctx, it)
		for try := 1; apierrors.IsConflict(it.err) && try < conflictTries; try++ {
			if it.err = p.read(ctx, it); it.err == nil && !it.shared {
				it.err = p.converge(ctx, it)
			}
		}
		if interrupted(it.err) {
			return it.err
		}
		if p.noteStart(it) {
			if err := p.writeInventory(ctx); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// canServe reports whether a webhook or an APIService may be created after the earlier items. A built-in
// APIService also waits for its pods, since no namespace can be deleted while it is unavailable. A user's
// pods may wait for theirs.
func (p *pass) canServe(it *item, earlier []*item) bool {
	return !slices.ContainsFunc(earlier, func(e *item) bool {
		awaitsPods := e.err == nil && p.BuiltIn && it.Kind == "APIService" && runsPods(e.Ref) && p.unready(e) != ""
		return e.err != nil || awaitsPods
	})
}

// converge creates or updates one object, as far as the policy allows.
func (p *pass) converge(ctx context.Context, it *item) error {
	if it.live != nil && p.verified[it.Ref] == it.live.GetResourceVersion() {
		return nil
	}
	if !p.mayWrite(it) {
		return p.compare(ctx, it)
	}
	if err := p.provideMemberlistKey(ctx, it); err != nil {
		return err
	}
	if err := p.awaitUndelete(ctx, it); err != nil {
		return err
	}
	before, opts := it.live, ssa.ApplyOptions{Cleanup: it.cleanup()}
	updates := ssa.FieldManager{Name: updateManager, OperationType: metav1.ManagedFieldsOperationUpdate}
	opts.Cleanup.FieldManagers = slices.Concat(opts.Cleanup.FieldManagers, []ssa.FieldManager{updates})
	change, err := p.manager(it).Apply(ctx, p.body(it), opts)
	updated, err := p.update(ctx, it, err)
	if updated != nil {
		it.live = updated
		p.noteRepair(it, before)
		change, err = p.manager(it).Apply(ctx, p.body(it), opts)
	}
	err = p.explain(ctx, it, err)
	if r, is := errors.AsType[replacement](err); is {
		return p.recreate(ctx, it, r)
	} else if err != nil {
		return err
	}
	if change.Action == ssa.UnchangedAction {
		p.verified[it.Ref] = it.live.GetResourceVersion()
		return nil
	}
	it.live, err = get(ctx, p.kube, it.Ref, it.want.GroupVersionKind().Version)
	p.noteRepair(it, before)
	return err
}

func (p *pass) mayWrite(it *item) bool {
	creates := p.Policy == addons.CreateOnce && it.live == nil
	return p.Policy == addons.Managed || creates
}

// compare notes an object that differs from its manifest.
func (p *pass) compare(ctx context.Context, it *item) error {
	if it.live != nil {
		change, _, _, err := p.manager(it).Diff(ctx, p.body(it), ssa.DiffOptions{})
		switch {
		case err == nil && change.Action == ssa.UnchangedAction:
			p.verified[it.Ref] = it.live.GetResourceVersion()
			return nil
		case err != nil && !apierrors.IsInvalid(err): // which it is if it differs in an immutable field
			return err
		}
	}
	p.drifted = append(p.drifted, it.Ref)
	return nil
}

// replacement is the error of explain for an object that must and may be deleted and created.
type replacement struct {
	loss       loss
	dependents metav1.DeletionPropagation
}

func (r replacement) Error() string {
	if len(r.loss.claims) > 0 {
		return fmt.Sprintf("an immutable field changes, and %s goes with it", r.loss)
	}
	return "an immutable field changes"
}

// explain returns the server's own error for a failed dry run, and finds out whether an immutable field
// is the cause: then the object would be accepted as a new one. The library's own test takes every
// invalid object for that case, and would delete the one that works.
func (p *pass) explain(ctx context.Context, it *item, err error) error {
	if dry, is := errors.AsType[*ssaerrors.DryRunErr](err); is {
		err = dry.Unwrap()
	}
	if it.live == nil || !apierrors.IsInvalid(err) {
		return err
	}
	if asNew := p.kube.Create(ctx, it.want.DeepCopy(), client.DryRunAll); !apierrors.IsAlreadyExists(asNew) {
		return err
	}
	if it.live.GetDeletionTimestamp() != nil {
		return replacement{}
	}
	l, lossErr := p.lossOf(ctx, it.live)
	if lossErr != nil {
		return lossErr
	}
	r := replacement{l, metav1.DeletePropagationBackground}
	if len(l.claims) > 0 && it.keepsItsPods() {
		r = replacement{loss{uids: []types.UID{it.live.GetUID()}}, metav1.DeletePropagationOrphan}
	}
	previewsJob := p.previews && it.disposable()
	asked := p.Recreate || previewsJob
	allowed := asked && p.consents(r.loss)
	losesData := holdsData(it.Ref) || len(r.loss.claims) > 0
	mayLoseData := allowed && p.Prune == addons.PruneAll
	switch {
	case losesData && !mayLoseData:
		return fmt.Errorf("%w; to replace it, and lose its data: %s", err,
			p.advice("--recreate --prune all", "hactl addon rm "+p.Name+" --prune all, which deletes all of the add-on's data"))
	case !allowed:
		return fmt.Errorf("%w; to replace it: --recreate%s", err, p.advice("", " "+p.Name))
	}
	return r
}

// keepsItsPods reports whether the item is a StatefulSet whose successor would take over its pods and claims.
func (it *item) keepsItsPods() bool {
	identity := func(o *unstructured.Unstructured) []any {
		selector, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "selector")
		templates, _, _ := unstructured.NestedSlice(o.Object, "spec", "volumeClaimTemplates")
		all := []any{selector, text(o, "spec", "serviceName")}
		for _, template := range templates {
			fields, _ := template.(map[string]any)
			all = append(all, text(&unstructured.Unstructured{Object: fields}, "metadata", "name"))
		}
		return all
	}
	return kindOf(it.Ref).String() == "StatefulSet.apps" && reflect.DeepEqual(identity(it.want), identity(it.live))
}

func (p *pass) recreate(ctx context.Context, it *item, r replacement) (err error) {
	if it.live.GetDeletionTimestamp() != nil {
		return nil // a second request could turn an orphaning deletion into one that cascades
	}
	if err = p.delete(ctx, it.live, r.dependents); err != nil {
		return err
	}
	if it.live, err = get(ctx, p.kube, it.Ref, it.want.GroupVersionKind().Version); err != nil || it.live != nil {
		return err // if it has finalizers, a later pass creates it
	}
	return p.converge(ctx, it)
}

// establish waits until the server serves the kinds of the CRDs among items.
func (p *pass) establish(ctx context.Context, items []*item) {
	ctx, cancel := context.WithTimeout(ctx, establishTime)
	defer cancel()
	for _, it := range items {
		for stageOf(it.Ref) == definitions && it.err == nil && it.live != nil && !p.serves(it.live) {
			if !sleep.For(ctx, 100*time.Millisecond) {
				it.err = errors.New("it is not established: see its conditions")
			} else if live, err := get(ctx, p.kube, it.Ref); err == nil {
				it.live = live
			}
		}
	}
}

func (p *pass) serves(crd *unstructured.Unstructured) bool {
	if !condition(crd, "Established") {
		return false
	}
	return !slices.ContainsFunc(stored.Items(crd.Object, "spec", "versions"), func(version map[string]any) bool {
		name, _ := version["name"].(string)
		if version["served"] != true {
			return false
		}
		_, err := p.kube.RESTMapper().RESTMapping(definedBy(crd), name)
		return err != nil
	})
}

// manager returns the library's applier for one item.
func (p *pass) manager(it *item) *ssa.ResourceManager {
	return ssa.NewResourceManager(alreadyRead{p.kube, it.live}, nil, ssa.Owner{Field: fieldManager})
}

// alreadyRead answers the library's read with the object whose owner was checked.
type alreadyRead struct {
	client.Client
	live *unstructured.Unstructured
}

func (c alreadyRead) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	o, ok := into.(*unstructured.Unstructured)
	if c.live == nil || !ok {
		return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
	}
	c.live.DeepCopyInto(o)
	return nil
}
