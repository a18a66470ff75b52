package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/past"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Options say what to bring back, and from where.
type Options struct {
	past.Config
	Target    stored.Selector
	Namespace string            // as typed; empty: none was
	At        *chain.Moment     // nil: just before the target's last deletion began
	Without   []stored.Selector // objects to leave out
	// WithoutStatus are custom resources that their operators shall take for new.
	WithoutStatus []stored.Selector
	// OperatorStopped are custom resources that may briefly exist without their status, since nothing acts on them.
	OperatorStopped []stored.Selector
	// Wait is how long to wait for a deletion to end, and for each object that is refused for a passing reason.
	Wait time.Duration
	// Preserve makes a full backup; nil: this is a dry run. It is called if only etcd has the objects, which it
	// forgets within minutes: a later run needs them, too.
	Preserve func(context.Context) error
	// Confirm gets the plan before anything is written; false ends the run without an error.
	Confirm func(*Plan) (bool, error)
}

// Plan is what `undelete -o json` prints: a contract, see docs/reference/json.md.
type Plan struct {
	Object   string     `json:"object"`
	AsOf     past.Point `json:"asOf"`
	Steps    []*Step    `json:"steps"`
	Warnings []string   `json:"warnings,omitempty"`
	Changed  bool       `json:"changed"`
}

// Count returns the number of steps with one of the actions.
func (p *Plan) Count(actions ...Action) (n int) {
	for _, step := range p.Steps {
		if slices.Contains(actions, step.Action) {
			n++
		}
	}
	return n
}

// Run brings the target back on this master's cluster. Once there is a Plan, it returns that, also with an error.
func Run(ctx context.Context, o Options) (*Plan, error) {
	if _, err := os.Stat(o.Layout.ConfigFile()); errors.Is(err, fs.ErrNotExist) {
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is not a master: %s does not exist", o.Layout.ConfigFile()).
			WithHint("the same command on a master; or with --context NAME, and without --identity")
	}
	archive, err := past.Open(ctx, o.Config)
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	s := &session{Options: o}
	if s.api, err = connect.API(o.Layout); err != nil {
		return nil, err
	}
	defer s.api.Close()
	if o.At != nil {
		s.found, err = archive.At(ctx, o.Target, o.Namespace, *o.At)
	} else {
		s.found, err = archive.BeforeDeletion(ctx, o.Target, o.Namespace)
	}
	if err != nil {
		return nil, err
	}
	return s.run(ctx)
}

func (s *session) say(format string, args ...any) { steps.Say(s.Progress, format, args...) }

func (s *session) run(ctx context.Context) (*Plan, error) {
	if err := s.checkCluster(ctx); err != nil {
		return nil, err
	}
	if s.found.Doubt != nil { // what is created from an older state cannot be corrected by another run
		return nil, exitcode.Errorf(exitcode.Refused, "%s has %s, but what may be newer cannot be read: %s", s.found.Source, s.found.Target, s.found.Doubt.Error()).
			WithHint("the same command again; or choose a backup yourself: hactl backup ls, then --from NAME")
	}
	s.Without, s.WithoutStatus, s.OperatorStopped = s.resolved(s.Without), s.resolved(s.WithoutStatus), s.resolved(s.OperatorStopped)
	steps, err := s.planAfterDeletion(ctx)
	if err != nil {
		return nil, err
	}
	if target := s.steps[s.found.Target.Key]; target.Action == Lost {
		return nil, exitcode.Errorf(exitcode.Failed, "%s cannot come back: %s", target.Object, target.Note).WithHint("docs/undelete.md says what to do instead")
	}
	p := &Plan{Object: s.found.Target.String(), AsOf: s.found.Point, Steps: steps, Warnings: s.warnings(steps)}
	if p.Count(Create, Update) > 0 {
		s.preserve(ctx)
	}
	for _, step := range steps {
		if err := cmp.Or(s.checkOperators(step), s.checkClaims(ctx, step)); err != nil {
			return nil, err
		}
	}
	if yes, err := s.Confirm(p); err != nil || !yes {
		return p, err
	}
	p.Changed = p.Count(Create, Update) > 0
	return p, s.write(ctx, steps)
}

// resolved returns selectors that know the names in the definitions of the past.
func (s *session) resolved(selectors []stored.Selector) (all []stored.Selector) {
	types := stored.Types{}
	for _, sel := range selectors {
		sel.Types = types
		all = append(all, sel)
	}
	for _, o := range s.found.State {
		if all == nil || !o.IsDefinition() {
			continue
		}
		if definition, _, err := o.Content(); err == nil {
			types.Define(definition)
		}
	}
	return all
}

// preserve sees to it, once, that a later run finds what this one has found.
func (s *session) preserve(ctx context.Context) {
	if !s.found.Fleeting {
		return
	}
	const forgets = "etcd forgets these objects within minutes"
	s.found.Fleeting = false
	if s.Preserve == nil {
		s.say("warning: %s; unless there is a continuous backup, keep them now: hactl backup save", forgets)
		return
	}
	s.say("making a full backup, since %s", forgets)
	if err := s.Preserve(ctx); err != nil {
		s.say("warning: that has failed, so a later run may not find them: %v; try: hactl backup save FILE, and later --from FILE", err)
	}
}

// again says how to repeat the command. A moment such as '10m ago' would be another one.
func (s *session) again() string {
	if s.At != nil {
		return fmt.Sprintf("the same command again, with --at %d", s.found.Revision)
	}
	return "the same command again"
}

// checkCluster refuses the past of another cluster. kube-system cannot be deleted, and a restore keeps its UID.
func (s *session) checkCluster(ctx context.Context) error {
	live, err := s.get(ctx, apiclient.Namespaces, "kube-system")
	if err != nil {
		return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status")
	}
	old := s.found.State[stored.Namespace("kube-system")]
	if old != nil && old.Unreadable != nil {
		return exitcode.Errorf(exitcode.Failed, "%s cannot be read: %w", old, old.Unreadable).WithHint("docs/undelete.md says what to do instead")
	}
	if old == nil || live == nil || old.UID != live.GetUID() {
		return exitcode.Errorf(exitcode.Refused, "%s is a backup of another cluster: its namespace kube-system is not this cluster's", s.found.Source).
			WithHint("hactl backup ls lists this cluster's backups; hactl backup get --from BACKUP prints an object of any")
	}
	return nil
}

// planAfterDeletion waits until nothing in the plan is still being deleted. Kubernetes cannot call a deletion off.
func (s *session) planAfterDeletion(ctx context.Context) (plan []*Step, err error) {
	told := ""
	var ending terminatingError
	over := s.wait().For(ctx, func(ctx context.Context) bool {
		if plan, err = s.plan(ctx); !errors.As(err, &ending) {
			return true
		}
		if told != err.Error() {
			if rescue := s.rescue(ctx); rescue != "" {
				s.say("WARNING: %s", rescue)
			}
			s.preserve(ctx)
			told = err.Error()
			if s.Wait > 0 {
				s.say("waiting: %s", told)
			}
		}
		return false
	})
	if over {
		return plan, err
	}
	describe := plain.Word(ending.String())
	if ending.Namespace != "" {
		describe += " -n " + plain.Word(ending.Namespace)
	}
	return nil, exitcode.Errorf(exitcode.Refused, "%w, and cannot come back before it is gone", err).
		WithHint("%skubectl describe %s shows what it waits for; then %s", strings.TrimPrefix(s.rescue(ctx)+"; then ", "; then "), describe, s.again())
}

// wait lasts for s.Wait. If that is 0, there is one attempt.
func (s *session) wait() steps.Wait {
	return steps.Wait{Every: askEvery, Patience: max(s.Wait, time.Nanosecond)}
}

func (s *session) warnings(steps []*Step) (all []string) {
	if s.found.Stale {
		all = append(all, "no backup has the changes that followed, so the objects come back as they were at "+s.found.When())
	}
	if s.found.Earlier > 0 {
		all = append(all, fmt.Sprintf("%d of its objects were deleted in the minute before it; --at %d brings them back too",
			s.found.Earlier, s.found.EarlierRevision))
	}
	for _, sel := range slices.Concat(s.Without, s.WithoutStatus, s.OperatorStopped) {
		if !slices.ContainsFunc(steps, func(step *Step) bool { return sel.Matches(step.old.Key) }) {
			all = append(all, sel.String()+" matches nothing in this plan")
		}
	}
	if slices.ContainsFunc(steps, func(step *Step) bool { return custom(step.old.Key) && step.Action == Create }) {
		all = append(all, "operators continue from that moment: they may repeat later work, and may not notice what the deletion has removed outside the cluster")
	}
	for _, step := range steps {
		if step.warning != "" {
			all = append(all, step.warning)
		}
	}
	return all
}
