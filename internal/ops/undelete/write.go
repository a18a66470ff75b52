package undelete

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/annotations"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
)

// unfinished is the annotation of an object that was created, and has yet to get its owners and field managers back.
// Its value is the old UID, since controllers copy annotations.
const unfinished = annotations.Undeleting

// write carries out the steps. It leaves no temporary version, also after a failure or an interrupt.
func (s *session) write(ctx context.Context, plan []*Step) error {
	plan = slices.DeleteFunc(slices.Clone(plan), func(step *Step) bool { return !step.Writes() })
	err := s.writeObjects(ctx, plan)
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), cleanWithin)
		defer cancel()
	}
	for _, step := range plan {
		if !step.old.IsDefinition() {
			continue
		}
		if left := s.retry(ctx, step.Object, func() error { return s.removeVersion(ctx, step) }); left != nil {
			step.Done = false
			err = errors.Join(err, exitcode.Errorf(exitcode.Failed, "remove the version %q from %s: %w", temporaryVersion, step.Object, left).WithHint("%s", s.again()))
		}
	}
	return err
}

// cleanWithin is how long an interrupted command may go on.
const cleanWithin = 10 * time.Second

// writeObjects stops at the first step that fails. Objects get their owners as soon as all of these exist, since an
// operator may not see them before. That happens in the plan's order, so claims come before Services and workloads.
func (s *session) writeObjects(ctx context.Context, plan []*Step) error {
	place, due := map[*past.Object]int{}, make([][]*Step, len(plan))
	for i, step := range plan {
		place[step.old] = i
	}
	for last, step := range plan {
		for _, owner := range s.owners(step.old) {
			last = max(last, place[owner])
		}
		if s.guards(step) {
			last = len(plan) - 1
		}
		due[last] = append(due[last], step)
	}
	for i, step := range plan {
		err := s.runPhase(ctx, s.create, step)
		if err == nil {
			err = s.runPhase(ctx, s.settle, step)
		}
		if err == nil {
			err = s.runPhase(ctx, s.finish, due[i]...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runPhase does one phase of the steps that are not done yet.
func (s *session) runPhase(ctx context.Context, phase func(context.Context, *Step) error, steps ...*Step) error {
	for _, step := range steps {
		if step.Done {
			continue
		}
		if err := s.retry(ctx, step.Object, func() error { return phase(ctx, step) }); err != nil {
			return exitcode.Errorf(exitcode.Failed, "%s %s: %w", step.Action, step.Object, err).
				WithHint("%s, which continues here; --without %s leaves this object out", s.again(), plain.Word(step.Object))
		}
	}
	return nil
}

// errChanged is returned for a volume or a definition that has changed since the plan. Only a new plan can tell what to do.
var errChanged = errors.New("it has changed since the plan was made")

// settling matches the refusals of an API server or a controller that has not yet noticed an earlier step.
var settling = regexp.MustCompile(`status unknown for quota|because it is being terminated|error looking up service account|definition is terminating`)

// passing reports whether waiting may end an error: for a definition to be served, or for a webhook's pods to start.
func passing(err error) bool {
	if o := apiclient.ObstacleOf(err); o != nil {
		return o.Broken || settling.MatchString(err.Error())
	}
	if answer, ok := errors.AsType[*apiclient.Error](err); ok {
		return answer.Code >= http.StatusInternalServerError || settling.MatchString(answer.Message) ||
			apiclient.Is(err, http.StatusNotFound, http.StatusConflict, http.StatusTooManyRequests)
	}
	return !errors.Is(err, errChanged)
}

// askEvery is the pause before a request is repeated, and tellAfter the number of attempts after which the user is told.
const askEvery, tellAfter = 250 * time.Millisecond, 8

// retry repeats try while it fails for a passing reason, for at most s.Wait.
func (s *session) retry(ctx context.Context, what string, try func() error) error {
	w, failures := s.wait(), 0
	w.Passing, w.Say = passing, func(why string) {
		failures++
		if failures == tellAfter {
			s.say("waiting for %s: %s", what, why)
		}
	}
	return w.Retry(ctx, func(context.Context) error { return try() })
}

// applied reports whether somebody manages fields by server-side apply. A create would give those to hactl, and
// that manager's next change would be a conflict.
func applied(o *unstructured.Unstructured) bool {
	return slices.ContainsFunc(o.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool { return e.Operation == metav1.ManagedFieldsOperationApply })
}

// create creates an object without its owners, which may not exist yet.
func (s *session) create(ctx context.Context, step *Step) error {
	if step.patch != nil {
		err := s.api.Patch(ctx, step.in, step.old.Name, step.patch)
		if apiclient.Is(err, http.StatusConflict, http.StatusNotFound) {
			return errChanged
		}
		step.Done = err == nil
		return err
	}
	o, _, err := step.old.Content()
	if err != nil {
		return err
	}
	if step.Action == Update {
		return s.completeAccount(ctx, step, o)
	}
	old, more := o.DeepCopy(), len(step.old.Owners) > 0 || applied(o) || step.temporary || step.late || s.guards(step)
	o.SetAPIVersion(step.version.String())
	renew(step.old.Key, o, step.old == s.found.Target)
	restartGenerations(o.Object["status"], old.GetGeneration())
	if s.withoutStatus(step.old.Key) {
		delete(o.Object, "status")
	}
	if s.operatorsJob(step.old) && step.finished { // by its old times, Kubernetes would delete it at once
		unstructured.RemoveNestedField(o.Object, "spec", "ttlSecondsAfterFinished")
	}
	for path, value := range step.spec {
		_ = unstructured.SetNestedField(o.Object, value, strings.Split("spec."+path, ".")...) // the API server has validated the spec
	}
	if more {
		_ = unstructured.SetNestedField(o.Object, string(old.GetUID()), "metadata", "annotations", unfinished) // it has metadata
	}
	var notes []string
	for {
		if step.temporary {
			err = s.createWithStatus(ctx, step, o)
		} else {
			err = s.api.Create(ctx, step.in, o, nil)
		}
		note := dropAllocated(step.old.Key, o, err)
		if note == "" {
			break
		}
		notes = append(notes, note)
	}
	if apiclient.Is(err, http.StatusConflict) { // a controller was quicker, or an answer was lost; or a quota was busy
		if live, gerr := s.get(ctx, step.in, step.old.Name); gerr != nil || live == nil {
			return err
		}
		err, notes = s.completeAccount(ctx, step, old), nil
		if step.old.Type() != "serviceaccounts" {
			notes = []string{"it was created meanwhile, and stays as it is"}
		}
	}
	if err == nil && len(notes) > 0 {
		step.note("%s", strings.Join(notes, "; "))
		s.say("%s: %s", step.Object, strings.Join(notes, "; "))
	}
	step.Done = err == nil && !more
	return err
}

var takenPort = regexp.MustCompile(`spec\.ports\[(\d+)\]\.nodePort`)

// dropAllocated removes from a Service the address or the port that err says is taken, and says which; empty: none.
func dropAllocated(k stored.Key, o *unstructured.Unstructured, err error) string {
	if err == nil || k.Type() != "services" {
		return ""
	}
	spec, _ := o.Object["spec"].(map[string]any)
	drop := func(from map[string]any, field, what string) string {
		value, had := from[field]
		delete(from, field)
		if !had {
			return ""
		}
		return fmt.Sprintf("its %s %v is taken, so it gets another", what, value)
	}
	if m := takenPort.FindStringSubmatch(err.Error()); m != nil && apiclient.Is(err, http.StatusUnprocessableEntity) {
		if i, _ := strconv.Atoi(m[1]); i < len(stored.Items(spec, "ports")) {
			return drop(stored.Items(spec, "ports")[i], "nodePort", "node port")
		}
	}
	switch {
	case strings.Contains(err.Error(), "failed to allocate IP"):
		delete(spec, "clusterIPs")
		return drop(spec, "clusterIP", "cluster IP")
	case strings.Contains(err.Error(), "failed to allocate requested HealthCheck NodePort"):
		return drop(spec, "healthCheckNodePort", "health check port")
	}
	return ""
}

// completeAccount gives a default ServiceAccount the settings of the old one, if it has none.
func (s *session) completeAccount(ctx context.Context, step *Step, old *unstructured.Unstructured) error {
	live, err := s.get(ctx, step.in, step.old.Name)
	if live == nil || !lacksSettings(step.old.Key, old, live) {
		return err
	}
	patch := accountSettings(old)
	_ = unstructured.SetNestedField(patch, live.GetResourceVersion(), "metadata", "resourceVersion") // metadata is a map
	return s.api.Patch(ctx, step.in, step.old.Name, patch)
}

// settle does for an object that create has marked what cannot wait for its owners. A finished Job, which was created
// suspended, gets its status. A custom resource gets a late status, and its field managers, so that none
// names the temporary version.
func (s *session) settle(ctx context.Context, step *Step) error {
	record := step.finished && s.operatorsJob(step.old)
	if !record && !custom(step.old.Key) {
		return nil
	}
	live, err := s.get(ctx, step.in, step.old.Name)
	if live == nil || live.GetAnnotations()[unfinished] != string(step.old.UID) || finished(step.old.Key, live) {
		return err
	}
	old, _, err := step.old.Content()
	switch {
	case err != nil:
		return err
	case record:
		return s.writeStatus(ctx, step, live, finalStatus(old))
	case step.late:
		restartGenerations(old.Object["status"], old.GetGeneration())
		if err := s.writeStatus(ctx, step, live, old.Object["status"]); err != nil {
			return err
		}
	}
	return s.api.Patch(ctx, step.in, step.old.Name, map[string]any{"metadata": map[string]any{"uid": live.GetUID(), "managedFields": managersOf(old)}})
}

func (s *session) writeStatus(ctx context.Context, step *Step, live *unstructured.Unstructured, status any) error {
	patch := map[string]any{"metadata": map[string]any{"resourceVersion": live.GetResourceVersion()}, "status": status}
	return s.api.Write(ctx, http.MethodPatch, step.in.Named(step.old.Name)+"/status", patch, nil)
}

// finish gives an object that create has marked its owners, by their new UIDs, and its field managers.
func (s *session) finish(ctx context.Context, step *Step) error {
	live, err := s.get(ctx, step.in, step.old.Name)
	if live == nil || live.GetAnnotations()[unfinished] != string(step.old.UID) {
		step.Done = err == nil
		return err
	}
	old, _, err := step.old.Content()
	if err != nil {
		return err
	}
	metadata := map[string]any{"resourceVersion": live.GetResourceVersion(), "annotations": map[string]any{unfinished: nil}}
	if applied(old) && !custom(step.old.Key) {
		metadata["managedFields"] = old.GetManagedFields()
	}
	if len(live.GetOwnerReferences()) == 0 { // or else an operator has adopted it
		if metadata["ownerReferences"], err = s.presentOwners(ctx, step); err != nil {
			return err
		}
	}
	err = s.api.Patch(ctx, step.in, step.old.Name, map[string]any{"metadata": metadata})
	step.Done = err == nil
	return err
}

// presentOwners returns references to those of an object's old owners that exist. A claim is not condemned again, and
// is left for its operator to adopt if the owner has no status: by that an operator can tell that there is data.
func (s *session) presentOwners(ctx context.Context, step *Step) (refs []metav1.OwnerReference, err error) {
	for _, ref := range step.old.Owners {
		if owner := s.byUID[ref.UID]; owner != nil && step.old.Type() == claims {
			if condemned(step.old, owner) || s.withoutStatus(owner.Key) {
				continue
			}
		}
		live, err := s.present(ctx, ref)
		if err != nil {
			return nil, err
		}
		if live == nil || live.GetDeletionTimestamp() != nil {
			s.say("%s has no owner now, since its %s %s is gone", step.Object, ref.Kind, ref.Name)
			continue
		}
		ref.UID = live.GetUID()
		refs = append(refs, ref)
	}
	return refs, nil
}

// present returns the object that now has the name of an old owner; nil: there is none.
func (s *session) present(ctx context.Context, ref metav1.OwnerReference) (*unstructured.Unstructured, error) {
	owner := s.byUID[ref.UID]
	if owner == nil {
		return nil, nil
	}
	if step := s.steps[owner.Key]; step != nil && step.in != "" {
		return s.get(ctx, step.in, owner.Name)
	}
	switch version, err := s.servedVersion(ctx, owner.Key, schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupVersion()); {
	case errors.Is(err, errNotServed):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return s.get(ctx, resourceOf(owner.Key, version), owner.Name)
	}
}
