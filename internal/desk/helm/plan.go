package helm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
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

	id      ID
	args    []string
	wayBack string // ends the hint after a failure
}

func newPlan(id ID, r addon.Release) *Plan {
	r.Namespace = id.Namespace
	return &Plan{id: id, Result: addon.Result{Name: id.Name, DryRun: true, Changes: []addon.Change{}, Release: &r}}
}

func (p *Plan) remark(format string, args ...any) {
	p.Remarks = append(p.Remarks, fmt.Sprintf(format, args...))
}

func (p *Plan) risk(format string, args ...any) {
	p.Release.Risks = append(p.Release.Risks, fmt.Sprintf(format, args...))
}

// Outline returns what is known of a fetched release's installation without a cluster.
func (s *Spec) Outline() *Plan {
	return newPlan(s.ID, addon.Release{Action: Install, Chart: strings.TrimSuffix(filepath.Base(s.archive), ".tgz"), Revision: 1})
}

// revision is a release as helm prints it.
type revision struct {
	Manifest string
	Config   map[string]any
	Hooks    []struct {
		Kind, Name string
		Events     []string
	}
	objects objects
}

func (c Client) read(ctx context.Context, id ID, args ...string) (r revision, err error) {
	out, err := c.helm(ctx, id, append(args, "--output=json")...)
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err == nil {
		r.objects, err = parse([]byte(r.Manifest), id.Namespace)
	}
	return r, err
}

func (c Client) stored(ctx context.Context, id ID, number int) (revision, error) {
	return c.read(ctx, id, "status", id.Name, fmt.Sprint("--revision=", number))
}

// hooks names those that run before or after an event.
func (r revision) hooks(event string) (names []string) {
	for _, h := range r.Hooks {
		if slices.Contains(h.Events, "pre-"+event) || slices.Contains(h.Events, "post-"+event) {
			names = append(names, h.Kind+" "+h.Name)
		}
	}
	return names
}

// PlanUpgrade returns what installs or upgrades a fetched release; nil if it is up to date.
func (c Client) PlanUpgrade(ctx context.Context, s *Spec, takeOver bool) (*Plan, error) {
	h, err := c.history(ctx, s.ID)
	if err != nil {
		return nil, err
	}
	marked, err := c.marked(ctx)
	if err != nil {
		return nil, err
	}
	own := h.digest != "" && slices.Contains(marked, s.ID)
	if err := c.obstacle(s.ID, h, own || takeOver); err != nil {
		return nil, err
	}
	if own && h.status == "deployed" && h.digest == s.digest && c.isAsMade(ctx, s.ID, h) {
		return nil, nil
	}
	p := s.Outline()
	p.Release.Revision = h.last + 1
	p.args = append(ValuesFlags(s.Values), fmt.Sprintf("--labels=%s=%s,%s=%d", digestLabel, s.digest, revisionLabel, h.last+1), "--wait-for-jobs")
	if takeOver {
		p.args = append(p.args, "--take-ownership")
	}
	if h.exists() {
		return p, c.upgrade(ctx, p, s, h, takeOver)
	}
	return p, c.install(ctx, p, s, takeOver)
}

// obstacle returns why hactl must leave a release alone.
func (c Client) obstacle(id ID, h history, allowed bool) error {
	var way string
	switch pending := strings.HasPrefix(h.status, "pending-"); {
	case h.exists() && !allowed:
		return exitcode.Errorf(exitcode.Refused, "the cluster has a release %s that hactl has not installed", id).
			WithHint("another name in cluster.yaml; or --take-over %s, with all its values in your files: %s", id.Name, c.command("helm get values "+id.Name, id))
	case h.status == "uninstalling":
		way = "helm uninstall " + id.Name
	case pending && h.good > 0:
		way = fmt.Sprintf("helm rollback %s %d", id.Name, h.good)
	case pending: // unlike helm uninstall, this keeps the objects, which may have been taken over
		way = fmt.Sprintf("kubectl delete secret sh.helm.release.v1.%s.v%d", id.Name, h.last)
	default:
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "release %s is %s: a helm was interrupted, or still runs", id, h.status).
		WithHint("%s; then apply again", c.command(way, id))
}

// isAsMade reports whether the last revision is hactl's, or a rollback to one of hactl's.
func (c Client) isAsMade(ctx context.Context, id ID, h history) bool {
	if h.last == h.origin {
		return true
	}
	origin, errOrigin := c.stored(ctx, id, h.origin) // Helm forgets old revisions
	last, errLast := c.stored(ctx, id, h.last)
	return errOrigin == nil && errLast == nil && reflect.DeepEqual(origin, last)
}

func (c Client) install(ctx context.Context, p *Plan, s *Spec, takeOver bool) error {
	p.args = append([]string{"install", s.Name, s.archive, "--create-namespace", "--replace"}, p.args...)
	next, err := c.read(ctx, s.ID, append(p.args, "--dry-run=server")...)
	switch {
	case err != nil && strings.Contains(err.Error(), "invalid ownership metadata"):
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("--take-over %s --dry-run, if the release is to have that object", s.Name)
	case exitcode.Of(err) == exitcode.Usage && s.hasCRDs && !takeOver:
		p.remark("its objects cannot be shown, because a dry run does not install the chart's CRDs")
		if !strings.Contains(err.Error(), "no matches for kind") {
			p.remark("without them, %v", err)
		}
		return nil
	case err != nil:
		return err
	}
	before := objects{}
	if takeOver {
		before, err = c.takeOver(ctx, p, next.objects)
		if err != nil {
			return err
		}
	}
	p.compare(before, next.objects)
	if len(before) == 0 {
		p.runs(next.hooks(Install))
		return nil
	}
	if slices.ContainsFunc(p.Changes, func(c addon.Change) bool { return c.Action == applier.Update }) {
		p.risk("objects that are taken over change as shown above")
	}
	for _, hook := range next.hooks(Install) { // it would seed a database again, or replace a Secret
		p.remark("skip the hook %s, because the application is installed already", hook)
	}
	p.args = append(p.args, "--no-hooks")
	version, err := Run(ctx, nil, "version", "--short")
	if !bytes.HasPrefix(version, []byte("v3.")) { // later upgrades inherit it, and would otherwise conflict with the fields' old manager
		p.args = append(p.args, "--server-side=false")
	}
	return err
}

func (c Client) upgrade(ctx context.Context, p *Plan, s *Spec, h history, takeOver bool) error {
	p.Release.Action, p.args = Upgrade, append([]string{"upgrade", s.Name, s.archive, "--reset-values"}, p.args...)
	current, err := c.stored(ctx, s.ID, cmp.Or(h.good, h.last))
	if err != nil {
		return err
	}
	next, err := c.read(ctx, s.ID, append(p.args, "--dry-run=server")...)
	if err != nil {
		return err
	}
	if takeOver {
		_, err = c.takeOver(ctx, p, next.objects)
	}
	p.compare(current.objects, next.objects)
	p.runs(next.hooks(Upgrade))
	if h.status == "failed" {
		p.remark("revision %d has failed, or was interrupted", h.last)
	}
	if h.digest != "" && h.last != h.origin {
		p.risk("this replaces revision %d, which somebody has made with helm rollback or helm upgrade", h.last)
	}
	if h.good > 0 {
		p.wayBack = "; or go back: " + c.command(fmt.Sprintf("helm rollback %s %d", s.Name, h.good), s.ID)
		return err
	}
	for _, hook := range next.hooks(Install) {
		if !slices.Contains(next.hooks(Upgrade), hook) {
			p.risk("the install hook %s may not have run, and no upgrade runs it; to delete the release with its data, and begin again: %s", hook, c.command("helm uninstall "+s.Name, s.ID))
		}
	}
	return err
}

// takeOver returns those of the wanted objects that exist, and adds what they would lose to the plan.
func (c Client) takeOver(ctx context.Context, p *Plan, wanted objects) (objects, error) {
	live, err := c.live(ctx, p.id, wanted)
	for _, ref := range live.refs() {
		if owner := otherOwner(live[ref], p.id); owner != "" && owner != "add-on "+p.Name {
			p.risk("%s belongs to %s, which may change or delete it", ref, owner)
		}
		for _, key := range changedKeys(live[ref], wanted[ref]) {
			p.risk("%s gets another %s; to keep the one in use, set it in the values", ref, key)
		}
		live[ref].Object, _ = within(live[ref].Object, wanted[ref].Object).(map[string]any)
	}
	return live, err
}

// live returns the cluster's versions of the objects, as far as it has them.
func (c Client) live(ctx context.Context, id ID, all objects) (objects, error) {
	if len(all) == 0 {
		return nil, nil
	}
	var names []byte
	for ref, o := range all {
		names = fmt.Appendf(names, `{"apiVersion": %q, "kind": %q, "metadata": {"namespace": %q, "name": %q}}`, o.GetAPIVersion(), ref.Kind, cmp.Or(ref.Namespace, id.Namespace), ref.Name)
	}
	out, err := c.Kubectl(ctx, names, "get", "--filename=-", "--ignore-not-found", "--output=yaml")
	if err != nil {
		return nil, err
	}
	live, err := parse(out, id.Namespace)
	found := objects{}
	for ref := range all {
		o := live[ref]
		if global := live[addons.Ref{Group: ref.Group, Kind: ref.Kind, Name: ref.Name}]; global != nil && global.GetNamespace() == "" {
			o = global // a chart may give it a namespace all the same
		}
		if o != nil {
			found[ref] = o
		}
	}
	return found, err
}

// PlanUninstall returns what uninstalls a release that List has returned.
func (c Client) PlanUninstall(ctx context.Context, id ID) (*Plan, error) {
	last, err := c.stored(ctx, id, 0)
	if err != nil {
		return nil, err
	}
	live, err := c.live(ctx, id, last.objects)
	if err != nil {
		return nil, err
	}
	p := newPlan(id, addon.Release{Action: Uninstall})
	p.args = []string{"uninstall", id.Name}
	p.compare(last.objects, nil)
	p.runs(last.hooks("delete"))
	p.risk("the release's history is deleted, and so are the passwords in its Secrets")
	for _, change := range p.Changes {
		if o := live[change.Ref]; change.Action == applier.Delete && o != nil && otherOwner(o, id) != "" {
			return nil, exitcode.Errorf(exitcode.Refused, "uninstalling release %s would delete %s, which now belongs to %s", id, change.Ref, otherOwner(o, id)).
				WithHint("%s; that forgets the release, and keeps its objects", c.command("kubectl delete secret -l owner=helm,name="+id.Name, id))
		}
	}
	return p, nil
}

func (p *Plan) runs(hooks []string) {
	for _, hook := range hooks {
		p.remark("run the hook %s", hook)
	}
}
