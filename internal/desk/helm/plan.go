package helm

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/addon"
)

// The actions of a Plan.
const (
	Install   = "install"
	Upgrade   = "upgrade"
	Uninstall = "uninstall"
)

// Plan is a change of one release.
type Plan struct {
	addon.Result
	Remarks []string // what else the user should know

	id            ID
	adopts        bool // it takes over an application that is installed
	args          []string
	before, after []func(context.Context) error // helm's work

	// For the hint after a failure.
	outdated                []string
	withoutWaiting, wayBack string
}

func newPlan(entry string, id ID, r addon.Release) *Plan {
	r.Namespace, r.Name = id.Namespace, id.Name
	return &Plan{id: id, Result: addon.Result{Name: entry, DryRun: true, Changes: []addon.Change{}, Release: &r}}
}

func (p *Plan) remark(format string, args ...any) {
	p.Remarks = append(p.Remarks, fmt.Sprintf(format, args...))
}

func (p *Plan) risk(format string, args ...any) {
	p.Release.Risks = append(p.Release.Risks, fmt.Sprintf(format, args...))
}

// Replaces notes that the masters stop keeping an add-on of the same name applied.
func (p *Plan) Replaces() {
	p.remark("remove the add-on of that name, and keep its objects")
	if !p.adopts {
		p.risk("the release takes over nothing of that add-on, and starts without its data; is the namespace the same?")
	}
}

// Waits reports whether the release is ready once the plan is carried out.
func (p *Plan) Waits() bool { return slices.Contains(p.args, "--wait") }

// Outline returns what is known of a fetched release's installation without a cluster.
func (s *Spec) Outline() *Plan {
	return newPlan(s.Entry, s.ID, addon.Release{Action: Install, Chart: strings.TrimSuffix(filepath.Base(s.archive), ".tgz"), Revision: 1})
}

// Findings are what PlanUpgrade has found out.
type Findings struct {
	CRDs  *CRDs    // once they are changed, the release needs another plan
	Plan  *Plan    // nil: the release is up to date
	Flaws []string // of a release that is up to date
}

// PlanUpgrade finds out what installs or upgrades a fetched release.
func (c Client) PlanUpgrade(ctx context.Context, s *Spec) (f Findings, err error) {
	h, err := c.history(ctx, s.ID)
	if err != nil {
		return f, err
	}
	marked, err := c.marked(ctx)
	if err != nil {
		return f, err
	}
	own := h.digest != "" && slices.Contains(marked, s.ID)
	if err := c.obstacle(s, h, own || s.TakeOver); err != nil {
		return f, err
	}
	f.CRDs, err = c.planCRDs(ctx, s)
	if own && h.status == "deployed" && h.digest == s.digest && c.isAsMade(ctx, s.ID, h) {
		if err == nil {
			f.Flaws, err = c.flaws(ctx, s, h)
		}
		if !s.Recreate && err != nil && ctx.Err() == nil { // that holds up no other change
			c.Warn(fmt.Sprintf("the objects of release %s were not checked: %v", s.ID, err))
			err = nil
		}
		if !s.Recreate || len(f.Flaws) == 0 {
			_, warnings := f.CRDs.warnings(nil)
			if !s.Recreate && len(f.CRDs.create) > 0 {
				warnings = append(warnings, s.lacks(f.CRDs.create))
				f.CRDs.Changes = slices.DeleteFunc(f.CRDs.Changes, func(c addon.Change) bool { return c.Action == applier.Create })
				clear(f.CRDs.create)
			}
			for _, warning := range warnings {
				c.Warn(warning)
			}
			return f, err
		}
		f.Flaws = nil
	}
	if err == nil {
		f.Plan, err = c.plan(ctx, s, h, f.CRDs)
	}
	return f, err
}

func (c Client) plan(ctx context.Context, s *Spec, h history, crds *CRDs) (*Plan, error) {
	p := s.Outline()
	p.Release.Revision = h.last + 1
	p.args = []string{Install, s.Name, s.archive, "--replace", "--skip-crds"}
	if h.exists() {
		p.Release.Action, p.args = Upgrade, []string{Upgrade, s.Name, s.archive, "--reset-values"}
	}
	if h.status == "failed" { // only their records say what failed revisions have left behind
		p.args = append(p.args, "--history-max=0")
	}
	p.args = append(p.args, fmt.Sprintf("--labels=%s=%s,%s=%d", digestLabel, s.digest, revisionLabel, h.last+1))
	p.args = append(p.args, ValuesFlags(s.Values)...)
	if s.TakeOver {
		p.args = append(p.args, "--take-ownership")
	}
	next, err := c.read(ctx, s.ID, append(p.args, "--dry-run=server")...)
	if err != nil {
		return p.withoutDryRun(s, crds, err)
	}
	used, unused := crds.warnings(next.objects)
	p.Release.Risks, p.Remarks, p.outdated = slices.Clone(used), unused, used
	p.before = append(p.before, c.mark(s.ID))
	r := &review{next: next, hooks: next.hooksAt(p.Release.Action)}
	if h.exists() {
		r.current, r.others, err = c.revisions(ctx, s.ID, cmp.Or(h.deployed, h.last), h.failed)
	}
	if err == nil && slices.ContainsFunc(r.hooks, func(h hook) bool { return h.Kind == "Secret" }) {
		r.again, err = c.read(ctx, s.ID, append(p.args, "--dry-run=server")...)
	}
	if err == nil {
		err = c.look(ctx, s.ID, r)
	}
	if err == nil {
		err = c.awaitUndelete(ctx, s.ID, r)
	}
	if err != nil {
		return nil, err
	}
	p.addWrites(r, s.TakeOver)
	if h.exists() {
		err = c.upgrade(ctx, p, s, h, r)
	} else {
		err = c.install(ctx, p, s, r)
	}
	p.addHooks(r)
	c.checkFields(ctx, p, r.live, r.written())
	if !s.NoWait {
		p.wait(r.hooks)
	}
	return p, err
}

// withoutDryRun explains why helm's dry run has failed. If the CRDs may be the cause, it returns a plan that only says so.
func (p *Plan) withoutDryRun(s *Spec, crds *CRDs, err error) (*Plan, error) {
	lacksKind := strings.Contains(err.Error(), "no matches for kind")
	switch _, outdated := crds.warnings(nil); {
	case strings.Contains(err.Error(), "invalid ownership metadata"):
		return nil, exitcode.Errorf(exitcode.Refused, "%w", err).
			WithHint("--take-over %s --dry-run, if the release is to have that object; otherwise turn it off in the chart's values", s.Entry)
	case exitcode.Of(err) != exitcode.Usage, exitcode.HintOf(err) != "":
		return nil, err
	case len(crds.Changes) > 0:
		p.remark("its objects cannot be shown, because a dry run does not install the chart's CRDs")
		if !lacksKind {
			p.remark("without them it fails, which may be a mistake in the values: %v", err)
		}
		if len(crds.update) > 0 {
			p.risk("the CRDs are updated first, and stay so even if the release then fails or is not confirmed")
		}
		p.before = append(p.before, func(context.Context) error { return err }) // nothing is done unseen
		return p, nil
	case lacksKind && s.CRDs == config.SkipCRDs:
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("take crds: skip out of addons.%s, or list an add-on with that CRD before it", s.Entry)
	case len(outdated) > 0:
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("%s", strings.Join(outdated, "; "))
	}
	return nil, err
}

// wait has helm wait for the objects, which it does before it runs the later hooks.
func (p *Plan) wait(hooks []hook) {
	p.args = append(p.args, "--wait", "--wait-for-jobs")
	p.withoutWaiting = "if the pods or claims only get ready later, set wait: false in addons." + p.Name
	later := slices.DeleteFunc(slices.Clone(hooks), func(h hook) bool { return !slices.Contains(h.Events, "post-"+p.Release.Action) })
	if len(later) > 0 {
		p.withoutWaiting += ", because the hook " + some(later) + " has not run while helm waited for them"
	}
}

// obstacle returns why hactl must leave a release alone.
func (c Client) obstacle(s *Spec, h history, allowed bool) error {
	var way string
	id, then := s.ID, "then apply again"
	switch pending := strings.HasPrefix(h.status, "pending-"); {
	case h.exists() && !allowed:
		return exitcode.Errorf(exitcode.Refused, "the cluster has a release %s that hactl has not installed", id).
			WithHint("release: NAME in cluster.yaml, for a second one; or --take-over %s, with all its values in your files: %s",
				s.Entry, c.command("helm get values "+id.Name+" -o yaml", id))
	case h.status == "uninstalling":
		way, then = "helm uninstall "+id.Name, "that also deletes the chart's claims, with their data; "+then
	case pending && h.good > 0:
		way = fmt.Sprintf("helm rollback %s %d", id.Name, h.good)
	case pending: // unlike helm uninstall, this keeps the objects, which may have been taken over
		way = "kubectl delete secret " + id.record(h.last)
	default:
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "release %s is %s: a helm was interrupted, or still runs", id, h.status).
		WithHint("%s; %s", c.command(way, id), then)
}

// isAsMade reports whether the last revision is hactl's, or a rollback to one of hactl's.
func (c Client) isAsMade(ctx context.Context, id ID, h history) bool {
	if h.last == h.origin {
		return true
	}
	origin, errOrigin := c.stored(ctx, id, h.origin) // Helm forgets old revisions
	last, errLast := c.stored(ctx, id, h.last)
	origin.ApplyMethod = last.ApplyMethod // another version of Helm may have rolled back
	return errOrigin == nil && errLast == nil && reflect.DeepEqual(origin, last)
}

// sharedKinds are those whose objects may exist before their application does.
var sharedKinds = []string{crdKind, "Namespace", "ServiceAccount", "ClusterRole", "PriorityClass"}

func (c Client) install(ctx context.Context, p *Plan, s *Spec, r *review) error {
	if r.live[namespaceRef(s.ID)] == nil {
		c.addNamespace(p, r)
	}
	taken := slices.DeleteFunc(r.next.objects.refs(), func(ref addons.Ref) bool { return r.live[ref] == nil })
	if s.TakeOver {
		p.checkUpgradeHooks(r)
	}
	if !s.TakeOver || len(taken) == 0 {
		return nil
	}
	if slices.ContainsFunc(p.Changes, func(c addon.Change) bool { return c.Action == applier.Update }) {
		p.risk("objects that are taken over change as shown above")
	}
	p.adopts = slices.ContainsFunc(taken, func(ref addons.Ref) bool { return !slices.Contains(sharedKinds, ref.Kind) })
	if p.adopts {
		for _, h := range r.hooks { // it would seed a database again, or replace a Secret
			p.remark("skip the hook %s, because the application is installed already", h)
		}
		p.args, r.hooks = append(p.args, "--no-hooks"), nil
	}
	return p.overwriteFields(ctx)
}

// addNamespace has the release's namespace created. With --create-namespace, Helm 4 would strip a namespace that has appeared
// meanwhile, and Helm 3 would fail if the chart has it, too.
func (c Client) addNamespace(p *Plan, r *review) {
	ref, created := namespaceRef(p.id), objects{}
	created.add("v1", ref.Kind, "", ref.Name)
	if r.next.objects[ref] == nil {
		created[ref].SetLabels(map[string]string{"name": ref.Name}) // as helm does
		p.change(ref, applier.Create, "", nil, created[ref])
	} else {
		created[ref].SetLabels(map[string]string{"app.kubernetes.io/managed-by": "Helm"})
		created[ref].SetAnnotations(map[string]string{ownerNamespace: p.id.Namespace, ownerName: p.id.Name})
	}
	p.before = append(p.before, func(ctx context.Context) error { return c.write(ctx, p.id, created, "create") })
}

// overwriteFields makes Helm 4 patch objects as Helm 3 does, whoever manages their fields. Later upgrades inherit that.
func (p *Plan) overwriteFields(ctx context.Context) error {
	isOld, err := isHelm3(ctx)
	if !isOld {
		p.args = append(p.args, "--server-side=false")
	}
	return err
}

func isHelm3(ctx context.Context) (bool, error) {
	version, _, err := Run(ctx, nil, "version", "--short")
	return bytes.HasPrefix(version, []byte("v3.")), err
}

func (c Client) upgrade(ctx context.Context, p *Plan, s *Spec, h history, r *review) error {
	if err := c.addDeletions(p, r); err != nil {
		return err
	}
	if h.digest == "" && len(p.Changes) > 0 {
		p.risk("your files replace all of the release's values, with the changes above")
	}
	if s.Recreate && h.status == "deployed" && h.digest == s.digest {
		p.checkRepair(r)
	}
	p.after = append(p.after, c.addLeftovers(p, r))
	isOld, err := isHelm3(ctx)
	if err != nil {
		return err
	}
	last, ok := r.others[h.last] // Helm 4 applies as the last revision did
	if !ok {
		last = r.current
	}
	c.addUndoing(p, r, h.deployed, last.ApplyMethod == "ssa" && !isOld && !s.TakeOver)
	if h.status == "failed" {
		p.remark("revision %d has failed, or was interrupted", h.last)
	}
	if h.digest != "" && h.last != h.origin {
		p.risk("this replaces revision %d, which somebody has made with helm rollback or helm upgrade", h.last)
	}
	if h.good > 0 {
		p.wayBack = "or go back: " + c.command(fmt.Sprintf("helm rollback %s %d", s.Name, h.good), s.ID)
	}
	for _, skipped := range r.next.hooksAt(Install) {
		if h.good == 0 && !s.TakeOver && !skipped.runsAt(Upgrade) { // a take-over skips it on purpose
			p.risk("the install hook %s may not have run, and no upgrade runs it; to delete the release with its data, and begin again: %s",
				skipped, c.command("helm uninstall "+s.Name, s.ID))
		}
	}
	if s.TakeOver {
		return p.overwriteFields(ctx)
	}
	return nil
}

// PlanUninstall returns what uninstalls a release that List has returned.
func (c Client) PlanUninstall(ctx context.Context, id ID) (*Plan, error) {
	h, err := c.history(ctx, id)
	if err != nil {
		return nil, err
	}
	r := &review{}
	if r.current, r.others, err = c.revisions(ctx, id, h.last, append(h.failed, h.deployed)); err != nil { // helm only knows the last
		return nil, err
	}
	r.hooks = r.current.hooksAt("delete")
	if err := c.look(ctx, id, r); err != nil {
		return nil, err
	}
	p := newPlan(id.Name, id, addon.Release{Action: Uninstall})
	p.args = []string{Uninstall, id.Name, "--wait"}
	p.wayBack = "or forget the release, and keep its objects: " + c.forget(id)
	err = c.addDeletions(p, r)
	p.before = append(p.before, c.addLeftovers(p, r)) // afterwards, no record of them is left for another try
	p.addHooks(r)
	p.risk("the release's history is deleted, and so are the passwords in its Secrets")
	p.after = append(p.after, c.unmark(id))
	return p, err
}
