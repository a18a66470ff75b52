package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
)

// Action is what happens to an object.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update" // see the package's invariants; also what an interrupted run has left unfinished
	Keep   Action = "keep"   // it exists
	Remade Action = "remade" // it is left to a controller
	Skip   Action = "skip"   // it could come back, but should not
	Lost   Action = "lost"   // it cannot come back
)

// Step is what happens to one object.
type Step struct {
	Action    Action `json:"action"`
	Namespace string `json:"namespace,omitempty"`
	Object    string `json:"object"`
	Note      string `json:"note,omitempty"`
	Done      bool   `json:"done,omitempty"`

	old     *past.Object
	depth   int                 // the number of owners above it
	in      apiclient.Resource  // where it is created
	version schema.GroupVersion // that of in
	spec    map[string]string   // fields of its spec to set, by their paths with dots
	patch   map[string]any      // for a volume that exists

	warning   string
	finished  bool // it is a Job or a pod that had finished
	status    bool // it is a custom resource that is created with its status
	temporary bool // that takes the temporary version
	late      bool // its status takes a second write instead
}

// Writes reports whether the step changes the cluster.
func (s *Step) Writes() bool { return s.Action == Create || s.Action == Update }

// exists reports whether there is a step, and its object exists afterwards.
func (s *Step) exists() bool {
	if s == nil {
		return false
	}
	return s.Writes() || s.Action == Keep
}

func (s *Step) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); text != "" {
		s.Note = strings.TrimPrefix(s.Note+"; "+text, "; ")
	}
}

// terminatingError is returned by plan for an object whose deletion is still under way.
type terminatingError struct{ *past.Object }

func (e terminatingError) Error() string { return e.String() + " is still being deleted" }

// session compares the past with one cluster, and changes that.
type session struct {
	Options
	api   *apiclient.Client
	found *past.Found
	byUID map[types.UID]*past.Object
	taken map[*past.Object]bool // what deleted returns

	steps       map[stored.Key]*Step
	definitions map[stored.Key]*unstructured.Unstructured
	volumes     []corev1.PersistentVolume // the cluster's; nil: not listed yet
	served      map[schema.GroupResource][]string
}

// plan returns the steps in their order.
func (s *session) plan(ctx context.Context) ([]*Step, error) {
	s.steps, s.definitions, s.volumes = map[stored.Key]*Step{}, map[stored.Key]*unstructured.Unstructured{}, nil
	s.byUID, s.served = map[types.UID]*past.Object{}, map[schema.GroupResource][]string{}
	for _, o := range s.found.State {
		s.byUID[o.UID] = o
	}
	for _, o := range s.deleted() {
		if _, err := s.add(ctx, o); err != nil {
			return nil, err
		}
	}
	// What is owned comes before its owner, whose operator would otherwise make it anew, and differently.
	return slices.SortedFunc(maps.Values(s.steps), func(a, b *Step) int {
		return cmp.Or(cmp.Compare(rank(a.old.Key), rank(b.old.Key)), cmp.Compare(b.depth, a.depth), a.old.Compare(b.old.Key))
	}), nil
}

// deleted returns the target, what its deletion has taken along, and the claims of the workloads among these.
func (s *session) deleted() []*past.Object {
	below, byStem := map[*past.Object][]*past.Object{}, map[stored.Key][]*past.Object{}
	for _, o := range s.found.State.Sorted() {
		if o.Type() == claims {
			byStem[stem(o.Key)] = append(byStem[stem(o.Key)], o)
		}
		for _, up := range append(s.found.State.Containers(o), s.owners(o)...) {
			below[up] = append(below[up], o)
		}
	}
	all := []*past.Object{s.found.Target}
	s.taken = map[*past.Object]bool{s.found.Target: true}
	for i := 0; i < len(all); i++ {
		for _, o := range append(below[all[i]], s.claimsOf(all[i], byStem)...) {
			if !s.taken[o] {
				all, s.taken[o] = append(all, o), true
			}
		}
	}
	return all
}

func (s *session) owners(o *past.Object) (all []*past.Object) {
	for _, ref := range o.Owners {
		if owner := s.byUID[ref.UID]; owner != nil {
			all = append(all, owner)
		}
	}
	return all
}

// add returns the step for an object, after adding those for what it needs.
func (s *session) add(ctx context.Context, o *past.Object) (*Step, error) {
	if step := s.steps[o.Key]; step != nil {
		return step, nil
	}
	step := &Step{Action: Create, Namespace: o.Namespace, Object: o.String(), old: o}
	s.steps[o.Key] = step
	content, complete, err := o.Content()
	if err != nil {
		step.Action, step.Note = Lost, err.Error()
		return step, nil
	}
	step.finished = finished(o.Key, content)
	if err := s.leaveOut(ctx, step, content); err != nil || step.Action != Create {
		return step, err
	}
	for _, container := range s.found.State.Containers(o) {
		needed, err := s.add(ctx, container)
		if err != nil {
			return nil, err
		}
		if !needed.exists() {
			step.Action, step.Note = Skip, "it needs "+needed.Object
			return step, nil
		}
	}
	switch err := s.locate(ctx, step, content); {
	case errors.Is(err, errNotServed):
		step.Action, step.Note = Lost, err.Error()
		return step, nil
	case err != nil:
		return nil, err
	}
	live, err := s.get(ctx, step.in, o.Name)
	if o.Type() == definitions {
		s.definitions[o.Key] = cmp.Or(live, content)
	}
	if err != nil {
		return nil, err
	}
	step.warning = helmWarning(o.Key, cmp.Or(live, content))
	if live != nil {
		return step, s.compare(step, content, live)
	}
	switch o.Type() {
	case claims:
		err = s.planClaim(ctx, step, text(content, "spec", "volumeName"))
	case volumes:
		err = s.planVolume(ctx, step)
	}
	if err != nil || step.Action != Create {
		return step, err
	}
	switch {
	case custom(o.Key):
		s.planStatus(step, content)
	case step.finished && s.operatorsJob(o):
		step.note("it comes back as finished, and neither runs nor expires")
	default:
		step.note("%s", renew(o.Key, content.DeepCopy(), o == s.found.Target))
	}
	if !complete {
		step.note("it loses fields that this hactl does not know")
	}
	return step, nil
}

func (s *session) unwanted(k stored.Key) bool { return selected(s.Without, k) }

func selected(by []stored.Selector, k stored.Key) bool {
	return slices.ContainsFunc(by, func(sel stored.Selector) bool { return sel.Matches(k) })
}

// leaveOut changes the action of an object that should not come back.
func (s *session) leaveOut(ctx context.Context, step *Step, content *unstructured.Unstructured) error {
	o := step.old
	switch once := runsOnce(o.Key, content); {
	case s.unwanted(o.Key):
		step.Action, step.Note = Skip, "--without"
	case o == s.found.Target, once != "" && s.operatorsJob(o):
	case remade(o.Key, content):
		step.Action = Remade
	case once != "":
		step.Action, step.Note = Skip, once+"; name it to bring it back"
	case o.Deleting && s.taken[o] && o.Type() != claims: // without its claim, a StatefulSet would make an empty one
		step.Action, step.Note = Skip, "its own deletion had begun before"
	}
	if step.Action != Create || o == s.found.Target {
		return nil
	}
	for _, owner := range s.owners(o) {
		if !s.taken[owner] {
			continue
		}
		up, err := s.add(ctx, owner)
		if err != nil {
			return err
		}
		step.depth = max(step.depth, up.depth+1)
		holdsData := o.Type() == claims && !ephemeral(o, owner)
		if up.Action == Remade && len(o.Owners) == 1 && !holdsData {
			step.Action = Remade
		}
	}
	return nil
}

// compare decides about an object that exists.
func (s *session) compare(step *Step, old, live *unstructured.Unstructured) error {
	// The garbage collector has yet to delete it.
	orphan := len(live.GetOwnerReferences()) > 0 && !slices.ContainsFunc(live.GetOwnerReferences(), func(ref metav1.OwnerReference) bool {
		owner := s.byUID[ref.UID]
		if owner == nil {
			return true
		}
		recreated := s.steps[owner.Key] != nil && s.steps[owner.Key].Action == Create
		return !condemned(step.old, owner) && !recreated
	})
	switch volume := text(old, "spec", "volumeName"); {
	case live.GetDeletionTimestamp() != nil, orphan:
		return terminatingError{step.old}
	case live.GetAnnotations()[unfinished] == string(old.GetUID()):
		step.Action, step.Note = Update, "an interrupted run has created it"
		step.late = s.statusComesLate(step, old)
	case step.old.IsDefinition() && live.GetAnnotations()[formerManagers] != "":
		step.Action, step.Note = Update, "an interrupted run has left a version in it"
	case lacksSettings(step.old.Key, old, live):
		step.Action, step.Note = Update, "it gets the settings of the old one"
	case step.old.Type() == claims && volume != "" && volume != text(live, "spec", "volumeName"):
		step.Action, step.Note = Keep, "it is a new claim, which does not have the old volume "+volume
	default:
		step.Action = Keep
	}
	return nil
}

// get returns an object of the cluster; nil: it does not exist.
func (s *session) get(ctx context.Context, in apiclient.Resource, name string) (*unstructured.Unstructured, error) {
	o := &unstructured.Unstructured{}
	switch err := s.api.Get(ctx, in, name, o); {
	case apiclient.Is(err, http.StatusNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", in.Named(name), err)
	}
	return o, nil
}
