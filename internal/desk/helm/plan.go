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
	adopts  bool // it takes over an application that is installed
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

// Replaces notes that the masters stop keeping an add-on of the same name applied.
func (p *Plan) Replaces() {
	p.remark("remove the add-on of that name, and keep its objects")
	if !p.adopts {
		p.risk("the release takes over nothing of that add-on, and starts without its data; is the namespace the same?")
	}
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
		Kind, Name, Manifest string
		Events               []string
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

// sharedKinds are those whose objects may exist before their application does.
var sharedKinds = []string{"CustomResourceDefinition", "Namespace", "ServiceAccount", "ClusterRole", "PriorityClass"}

func (c Client) install(ctx context.Context, p *Plan, s *Spec, takeOver bool) error {
	p.args = append([]string{"install", s.Name, s.archive, "--create-namespace", "--replace"}, p.args...)
	next, err := c.read(ctx, s.ID, append(p.args, "--dry-run=server")...)
	switch {
	case err != nil && strings.Contains(err.Error(), "invalid ownership metadata"):
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("--take-over %s --dry-run, if the release is to have that object", s.Name)
	case exitcode.Of(err) == exitcode.Usage && s.hasCRDs && !takeOver && !strings.Contains(err.Error(), "specifications of the schema"):
		p.remark("its objects cannot be shown, because a dry run does not install the chart's CRDs")
		if !strings.Contains(err.Error(), "no matches for kind") {
			p.remark("without them it fails, which may be a mistake in the values: %v", err)
		}
		return nil
	case err != nil:
		return err
	}
	before := objects{}
	if takeOver {
		before, err = c.takeOver(ctx, p, next)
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
	p.adopts = slices.ContainsFunc(before.refs(), func(ref addons.Ref) bool { return !slices.Contains(sharedKinds, ref.Kind) })
	if p.adopts {
		for _, hook := range next.hooks(Install) { // it would seed a database again, or replace a Secret
			p.remark("skip the hook %s, because the application is installed already", hook)
		}
		p.args = append(p.args, "--no-hooks")
	} else {
		p.runs(next.hooks(Install))
	}
	return p.overwriteFields(ctx)
}

// overwriteFields makes Helm 4 patch objects as Helm 3 does, whoever manages their fields. Later upgrades inherit that.
func (p *Plan) overwriteFields(ctx context.Context) error {
	version, err := Run(ctx, nil, "version", "--short")
	if !bytes.HasPrefix(version, []byte("v3.")) {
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
		_, err = c.takeOver(ctx, p, next)
		err = cmp.Or(err, p.overwriteFields(ctx))
	}
	p.compare(current.objects, next.objects)
	p.runs(next.hooks(Upgrade))
	err = cmp.Or(err, c.refuseOthersObjects(ctx, p, current.objects))
	if h.digest == "" && len(p.Changes) > 0 {
		p.risk("your files replace all of the release's values, with the changes above")
	}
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
		if !takeOver && !slices.Contains(next.hooks(Upgrade), hook) { // a take-over skips it on purpose
			p.risk("the install hook %s may not have run, and no upgrade runs it; to delete the release with its data, and begin again: %s", hook, c.command("helm uninstall "+s.Name, s.ID))
		}
	}
	return err
}

// PlanUninstall returns what uninstalls a release that List has returned.
func (c Client) PlanUninstall(ctx context.Context, id ID) (*Plan, error) {
	last, err := c.stored(ctx, id, 0)
	if err != nil {
		return nil, err
	}
	p := newPlan(id, addon.Release{Action: Uninstall})
	p.args = []string{"uninstall", id.Name}
	p.compare(last.objects, nil)
	p.runs(last.hooks("delete"))
	p.risk("the release's history is deleted, and so are the passwords in its Secrets")
	return p, c.refuseOthersObjects(ctx, p, last.objects)
}

func (p *Plan) runs(hooks []string) {
	for _, hook := range hooks {
		p.remark("run the hook %s", hook)
	}
}
