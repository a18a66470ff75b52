package addon

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Result is the -o json of the commands other than ls: a contract, see docs/reference/json.md.
type Result struct {
	Name     string           `json:"name"`
	DryRun   bool             `json:"dryRun"`
	Changes  []Change         `json:"changes"` // as the review foresaw them
	Warnings []manifest.Fault `json:"warnings,omitempty"`
	Addon    *Info            `json:"addon,omitempty"`   // after the change; nil if none was made, or the add-on is gone
	Release  *Release         `json:"release,omitempty"` // only from hactl apply, for an entry with helm
}

// Release is what happens to a Helm release.
type Release struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Action    string   `json:"action"` // install, upgrade or uninstall
	Chart     string   `json:"chart,omitempty"`
	Revision  int      `json:"revision,omitempty"`
	Risks     []string `json:"risks,omitempty"` // what the user must confirm
}

// A wish is what a command wants of an add-on.
type wish int

const (
	enabled wish = iota
	disabled
	removed
)

// Apply installs an add-on with the objects in o.Paths or, without paths, with its own: built in, or stored. Like
// Disable and Remove, it returns a Result also with an error if the change was stored, and none if it was declined.
func Apply(ctx context.Context, o Options) (*Result, error) { return run(ctx, o, enabled) }

// Disable deletes an add-on's objects, and keeps its record.
func Disable(ctx context.Context, o Options) (*Result, error) { return run(ctx, o, disabled) }

// Remove deletes the objects of a user's add-on, and its record.
func Remove(ctx context.Context, o Options) (*Result, error) { return run(ctx, o, removed) }

// Diff compares the cluster with the objects in o.Paths or, without paths, with the add-on's own.
func Diff(ctx context.Context, o Options) (*Result, error) {
	o.DryRun, o.Policy = true, addons.Managed // what differs, not what the policy would change
	return run(ctx, o, enabled)
}

func run(ctx context.Context, o Options, w wish) (*Result, error) {
	if err := o.check(w); err != nil {
		return nil, err
	}
	files, err := o.read(ctx)
	if err != nil {
		return nil, err
	}
	return connected(o, func(s *session) (*Result, error) {
		r, err := s.change(ctx, w, files)
		return r, s.explain(err)
	})
}

func (o Options) check(w wish) error {
	replacesOrRemoves := len(o.Paths) > 0 || w == removed
	switch err := addons.CheckName(o.Name); {
	case err != nil && strings.ContainsAny(o.Name, "./"):
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("the add-on's name comes first: hactl addon apply NAME %s", plain.Word(o.Name))
	case err != nil:
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	case isBuiltIn(o.Name) && !addons.SharedName(o.Name) && replacesOrRemoves:
		return o.notForBuiltIn(w)
	case o.Namespace != "" && len(validation.IsDNS1123Label(o.Namespace)) > 0:
		return exitcode.Errorf(exitcode.Usage, "--namespace %q: want at most 63 lower-case letters, digits and hyphens", o.Namespace)
	case o.CreateNamespace && o.Namespace == "":
		return exitcode.Errorf(exitcode.Usage, "--create-namespace needs --namespace")
	case o.Policy != "" && o.Policy != addons.Managed && o.Policy != addons.CreateOnce && o.Policy != addons.LeaveAlone:
		return exitcode.Errorf(exitcode.Usage, "--policy %q: want %s, %s or %s", o.Policy, addons.Managed, addons.CreateOnce, addons.LeaveAlone)
	case o.Prune != addons.PruneSafe && o.Prune != addons.PruneAll && o.Prune != addons.PruneNone:
		return exitcode.Errorf(exitcode.Usage, "--prune %q: want %s or %s", o.Prune, addons.PruneAll, addons.PruneNone)
	case o.Timeout <= 0:
		return exitcode.Errorf(exitcode.Usage, "--timeout %v: want more than 0", o.Timeout)
	}
	return nil
}

// notForBuiltIn is the error for removing a built-in add-on, or giving it files.
func (o Options) notForBuiltIn(w wish) error {
	if w == removed {
		return exitcode.Errorf(exitcode.Usage, "%s is built in, and cannot be removed", o.Name).WithHint("hactl addon disable %s%s", o.Name, o.Layout.RootFlag())
	}
	return exitcode.Errorf(exitcode.Usage, "%s is the name of a built-in add-on", o.Name).
		WithHint("another name; or change it with addons.%s.patches in cluster.yaml", o.Name)
}

// edit changes a Spec as the options and the wish say.
func (o Options) edit(w wish, spec *addons.Spec) {
	spec.Enabled, spec.Removed = w == enabled, w == removed
	spec.Policy = cmp.Or(o.Policy, spec.Policy, addons.Managed)
	spec.Prune, spec.Adopt, spec.Recreate, spec.Consent = o.Prune, o.Adopt, o.Recreate, nil
}

// change reviews, confirms, stores and waits. files is nil if the add-on keeps its objects.
func (s *session) change(ctx context.Context, w wish, files *manifest.Set) (*Result, error) {
	before, err := s.get(ctx)
	s.builtIn = isBuiltIn(s.Name)
	if addons.SharedName(s.Name) {
		if before.Generation == 0 || before.Err != nil { // the command says whose it is
			before.BuiltIn = files == nil && w != removed
		}
		s.builtIn = before.BuiltIn
	}
	replacesOrRemoves := files != nil || w == removed
	switch {
	case err != nil:
		return nil, err
	case s.builtIn && replacesOrRemoves:
		return nil, s.notForBuiltIn(w)
	case errors.Is(before.Err, addons.ErrNewer):
		return nil, before.Err
	case files == nil && !known(before):
		return nil, s.unknown()
	case s.fromFile && known(before) && !before.FromFile && !s.Adopt:
		return nil, NotFromFile(s.Name)
	case s.builtIn && s.builtIns == nil:
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is none of the configuration's masters").WithHint("the same command on a master")
	}
	s.warnOfNodes(w)
	spec := before.Spec
	s.edit(w, &spec)
	if files != nil {
		spec.FromFile = s.fromFile
		if before.FromFile && !spec.FromFile {
			s.say("warning: add-on %s comes from cluster.yaml; once it is changed here, hactl apply needs --take-over %[1]s", s.Name)
		}
	}
	r, confirmed, err := s.review(ctx, before.Record, spec, files)
	if err != nil || s.DryRun {
		return r, err
	}
	if question, confirm := s.ask(before, spec, r.Changes); question != "" {
		if yes, err := confirm(question); err != nil || !yes {
			return nil, err
		}
	}
	record, err := s.write(ctx, before, confirmed, files)
	if err != nil {
		return nil, err
	}
	r.Addon, err = s.wait(ctx, record)
	return r, err
}

// write stores the change, unless the add-on is no longer the one that was reviewed: a question can be open for long.
func (s *session) write(ctx context.Context, reviewed addons.Addon, confirmed addons.Spec, files *manifest.Set) (addons.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	switch now, err := s.get(ctx); {
	case err != nil:
		return addons.Record{}, err
	case now.Generation != reviewed.Generation || !now.Changed.Equal(reviewed.Changed): // an agent may have disarmed it
		return addons.Record{}, exitcode.Errorf(exitcode.Refused, "somebody else has changed add-on %s meanwhile, so nothing was done", s.Name).
			WithHint("the same command again")
	}
	edit := func(spec *addons.Spec) error {
		confirmed.BuiltIn, confirmed.Outdated = spec.BuiltIn, spec.Outdated
		*spec = confirmed
		return nil
	}
	if s.builtIn {
		return s.builtIns.Override(ctx, s.Name, confirmed.Enabled, edit)
	}
	var objects []*unstructured.Unstructured
	if files != nil {
		objects = files.Unstructured()
	}
	return s.store.Update(ctx, s.Name, objects, edit)
}

func (s *session) say(format string, args ...any) { steps.Say(s.Progress, format, args...) }

// warnOfNodes says what enabling the network leaves undone.
func (s *session) warnOfNodes(w wish) {
	if s.Name == config.AddonNetwork && w == enabled && !s.prepared {
		s.say("warning: this does not prepare the nodes for the pod network; only cluster.yaml does")
		s.say("  try: set addons.network.enabled: true there, run hactl bootstrap on each master, then hactl join --worker on each worker")
	}
}
