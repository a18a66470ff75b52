package apply

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/helm"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
)

// releases installs, upgrades and uninstalls the add-ons that are Helm releases.
type releases struct {
	*Config
	lead   *leadMaster
	plan   *plan.Plan
	result *Result

	// Each of these is made when it is first used.
	client     *helm.Client
	dir        string // has the charts, and helm's kubeconfig
	disconnect func()
}

func (r *releases) makeDir() (err error) {
	if r.dir == "" {
		r.dir, err = os.MkdirTemp("", "hactl-helm-")
	}
	return err
}

func (r *releases) close() {
	if r.disconnect != nil {
		r.disconnect()
	}
	os.RemoveAll(r.dir)
}

func (r *releases) helm(ctx context.Context) *helm.Client {
	if r.client == nil {
		r.client = &helm.Client{
			Kubectl: r.lead.kubectlWith, Timeout: r.Addons.Timeout, UsersKubeconfig: cmp.Or(r.Kubeconfigs...), Kubernetes: r.plan.Kubernetes,
			Kubeconfig: sync.OnceValues(func() (string, error) { return r.connectHelm(ctx) }),
			Warn: func(text string) {
				if !slices.Contains(r.result.Notes, plain.Text(text)) {
					r.result.note("%s", text)
				}
			},
		}
	}
	return r.client
}

// connectHelm returns a kubeconfig for this run alone: the user's may not exist yet, or have another context.
func (r *releases) connectHelm(ctx context.Context) (path string, err error) {
	o := kubeconfig.Options{Cluster: r.Cluster, ClusterFile: filepath.Join(r.Addons.dir, "cluster.yaml")}
	o.Admin, err = r.lead.output(ctx, "hactl", "kubeconfig")
	if err == nil {
		err = r.makeDir()
	}
	if err == nil {
		path, r.disconnect, err = kubeconfig.Temporary(ctx, o, r.dir)
	}
	if err != nil {
		return "", fmt.Errorf("connect helm to the cluster: %w", err)
	}
	return path, nil
}

// fetchCharts gets the charts of the releases among the add-ons.
func (r *releases) fetchCharts(ctx context.Context, all ...*ownAddon) error {
	for _, o := range all {
		if o.release == nil {
			continue
		}
		err := r.makeDir()
		if err == nil {
			err = o.release.Fetch(ctx, r.dir)
		}
		if err != nil {
			return fmt.Errorf("addons.%s: %w", o.Name, err)
		}
	}
	return nil
}

// apply installs or upgrades a release.
func (r *releases) apply(ctx context.Context, o *ownAddon) error {
	if err := r.fetchCharts(ctx, o); err != nil {
		return err
	}
	r.awaitBuiltInAPIs(ctx)
	defer r.result.joinAddons(len(r.result.Addons))
	found, replaces, err := r.planRelease(ctx, o)
	var agreed addon.Result
	if err == nil && len(found.CRDs.Changes) > 0 {
		if agreed, err = r.changeCRDs(ctx, o.Name, found); err == nil && !r.DryRun {
			found, replaces, err = r.planRelease(ctx, o)
		}
	}
	switch {
	case err != nil && r.DryRun && r.result.Changed && exitcode.Of(err) != exitcode.Refused && ctx.Err() == nil:
		r.result.note("release %s may depend on the changes before it; without them: %v", o.release.ID, err)
		return nil
	case err != nil:
		return fmt.Errorf("addons.%s: %w", o.Name, err)
	case found.Plan != nil:
		return r.change(ctx, found.Plan, replaces, agreed)
	}
	for _, flaw := range found.Flaws {
		r.result.note("%s", flaw)
		r.result.Unready++
	}
	return nil
}

// changeCRDs shows the change of a chart's CRDs, and carries it out. It first asks if objects would lose fields, and
// about the release's risks, and returns the change of the release to which the user has agreed.
func (r *releases) changeCRDs(ctx context.Context, name string, found helm.Findings) (agreed addon.Result, err error) {
	r.result.show(r.Config, &addon.Reply{Result: addon.Result{Name: name, DryRun: true, Changes: found.CRDs.Changes}, Differs: true})
	if r.DryRun {
		return agreed, nil
	}
	if found.CRDs.Lossy {
		if yes, err := r.Confirm("Update the CRDs of add-on " + name + ", although their objects lose fields?"); err != nil || !yes {
			refusal := exitcode.Errorf(exitcode.Refused, "the update of the CRDs was not confirmed").WithHint("crds: create, which keeps the cluster's")
			return agreed, cmp.Or[error](err, refusal)
		}
	}
	if p := found.Plan; p != nil && len(p.Release.Risks) > 0 {
		r.show(p)
		if err := r.confirm(p); err != nil {
			return agreed, err
		}
		agreed, r.result.Addons = p.Result, r.result.Addons[:len(r.result.Addons)-1] // the next plan takes its place
	}
	r.result.Changed, r.result.Addons[len(r.result.Addons)-1].DryRun = true, false
	return agreed, r.helm(ctx).WriteCRDs(ctx, found.CRDs)
}

// awaitBuiltInAPIs lets a chart see the CRDs of built-in add-ons that this run has enabled. Their pods may need the release.
func (r *releases) awaitBuiltInAPIs(ctx context.Context) {
	if r.DryRun || len(r.plan.Stages) == 0 || len(r.Addons.builtIn) == 0 {
		return
	}
	steps.Wait{Every: askAgain, Patience: time.Minute}.For(ctx, func(ctx context.Context) bool { // hactl addon disable may keep them away
		served, _ := r.lead.servedAPIs(ctx)
		return !slices.ContainsFunc(r.Addons.builtIn, func(api string) bool { // a kind is only listed in one of its versions
			return strings.Count(api, "/") == 1 && !slices.Contains(served, api)
		})
	})
}

// planRelease also reports whether the release replaces an add-on that the masters keep applied.
func (r *releases) planRelease(ctx context.Context, o *ownAddon) (found helm.Findings, replaces bool, err error) {
	existing, err := r.lead.listAddons(ctx)
	if err != nil {
		return found, false, err
	}
	o.release.TakeOver, o.release.Recreate = slices.Contains(r.Addons.TakeOver, o.Name), slices.Contains(r.Addons.Recreate, o.Name)
	replaces = slices.ContainsFunc(existing, func(a addon.Info) bool { return a.Name == o.Name })
	if replaces && !o.release.TakeOver {
		return found, false, exitcode.Errorf(exitcode.Refused, "the cluster has an add-on %s that is no Helm release", o.Name).
			WithHint("--take-over %s --dry-run, which shows whether its passwords would stay", o.Name)
	}
	found, err = r.helm(ctx).PlanUpgrade(ctx, o.release)
	if err == nil && found.Plan == nil && replaces {
		err = exitcode.Errorf(exitcode.Refused, "the cluster has both a release and an add-on %s", o.Name).WithHint("hactl addon rm %s --prune none", o.Name)
	} else if err == nil && replaces {
		found.Plan.Replaces()
	}
	return found, replaces, err
}

func (r *releases) confirm(p *helm.Plan) error {
	change := fmt.Sprintf("the %s of release %s/%s", p.Release.Action, p.Release.Namespace, p.Release.Name)
	yes, err := r.Confirm("Go on with " + change + "?")
	if err == nil && !yes {
		return exitcode.Errorf(exitcode.Refused, "%s was not confirmed", change)
	}
	return err
}

// change shows a plan, asks about its risks unless the user has agreed to the same change, and carries it out.
func (r *releases) change(ctx context.Context, p *helm.Plan, replacesAddon bool, agreed addon.Result) error {
	r.show(p)
	if r.DryRun {
		return nil
	}
	id := helm.ID{Namespace: p.Release.Namespace, Name: p.Release.Name}
	if len(p.Release.Risks) > 0 && !reflect.DeepEqual(p.Result, agreed) {
		if err := r.confirm(p); err != nil {
			return err
		}
	}
	r.result.Changed, r.result.Addons[len(r.result.Addons)-1].DryRun = true, false
	if replacesAddon {
		err := r.lead.quiet().do(ctx, slices.Concat([]string{"addon", "rm", "--prune=none", "--yes"}, r.Flags.Addon, []string{p.Name})...)
		if err != nil {
			return fmt.Errorf("hand the objects of add-on %s over to Helm: %w", p.Name, err)
		}
	}
	fmt.Fprintf(r.Progress, "add-on %s  waiting up to %v for helm\n", p.Name, r.Addons.Timeout)
	err := r.helm(ctx).Do(ctx, p)
	switch {
	case err != nil:
	case p.Release.Action == helm.Uninstall:
		fmt.Fprintf(r.Progress, "release %s is uninstalled\n", id)
	case !p.Waits():
		fmt.Fprintf(r.Progress, "release %s is deployed (revision %d)\n", id, p.Release.Revision)
	default:
		fmt.Fprintf(r.Progress, "release %s is ready (revision %d)\n", id, p.Release.Revision)
	}
	return err
}

func (r *releases) show(p *helm.Plan) {
	say := func(text string) { fmt.Fprintf(r.Progress, "add-on %s  %s\n", p.Name, plain.Text(text)) }
	say(strings.TrimSuffix(fmt.Sprintf("%s release %s/%s: %s", p.Release.Action, p.Release.Namespace, p.Release.Name, p.Release.Chart), ": "))
	r.result.show(r.Config, &addon.Reply{Result: p.Result, Differs: true})
	for _, remark := range p.Remarks {
		say(remark)
	}
	for _, risk := range p.Release.Risks {
		say("warning: " + risk)
	}
}

// prune uninstalls hactl's releases that the file no longer has, or only names them.
func (r *releases) prune(ctx context.Context) error {
	nothingToSay := r.Addons.Incomplete && !r.Prune
	if r.result.Health == status.Down || nothingToSay {
		return nil
	}
	var listed []helm.ID
	for _, entry := range r.Cluster.Addons.Own {
		if entry.Helm != "" {
			listed = append(listed, releaseOf(entry))
		}
	}
	departed, err := r.helm(ctx).List(ctx, listed)
	if err != nil && r.Prune {
		r.result.note("no release was uninstalled: %v", err)
	}
	for _, id := range departed {
		switch {
		case !r.withAddons():
			r.result.note("release %s is not in the file: add it before you use --prune", id)
		case r.Addons.Incomplete:
			r.result.note("release %s stays, because this file is a copy without your own add-ons", id)
		case !r.Prune:
			r.result.note("release %s is no longer in the file, and stays until --prune", id)
		default:
			p, err := r.helm(ctx).PlanUninstall(ctx, id)
			if err == nil {
				err = r.change(ctx, p, false, addon.Result{})
			}
			if err != nil {
				return fmt.Errorf("prune release %s: %w", id, err)
			}
		}
	}
	return nil
}

func releaseOf(entry config.OwnAddon) helm.ID {
	return helm.ID{Namespace: cmp.Or(entry.Namespace, "default"), Name: entry.ReleaseName()}
}
