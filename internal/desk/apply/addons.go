package apply

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// withAddons reports whether the run deals with the user's add-ons. A restore brings back those of its backup, which
// fit its data, and an adoption changes nothing in the cluster.
func (r *run) withAddons() bool { return r.Backup == nil && r.Adopt == "" }

// checkAddons finds, before any machine is changed, the faults of add-ons that do not depend on the API server.
func (r *run) checkAddons(ctx context.Context) error {
	if len(r.Cluster.Addons.Own) == 0 {
		return nil
	}
	if !r.withAddons() {
		r.note("the add-ons in the file are not applied with --restore or --adopt; a later run does that")
		return nil
	}
	var apis []string
	if s := r.input.Status; s != nil && s.Verdict != status.Down { // if it does not answer, this run may repair it
		existing, _ := r.listAddons(ctx)
		for _, a := range existing {
			if r.lists(a.Name) && !a.FromFile && !slices.Contains(r.Addons.TakeOver, a.Name) {
				return addon.NotFromFile(a.Name)
			}
		}
		apis, _ = r.servedAPIs(ctx)
	}
	err := r.Addons.render(ctx, r.plan.Kubernetes, apis)
	if err == nil {
		err = r.fetchCharts(ctx, r.Addons.own...)
	}
	if err != nil && ctx.Err() == nil && r.input.Lead() != "" && (apis == nil || r.input.Status.Verdict != status.Healthy) {
		fmt.Fprintf(r.Progress, "warning: %v\nThe cluster is not healthy, so the machines come first, and the chart is then rendered again.\n", err)
		return nil
	}
	return err
}

// applyAddons stores the add-ons in the order of the file, waits for all of them, and then prunes others.
func (r *run) applyAddons(ctx context.Context) error {
	if !r.withAddons() {
		if r.Backup != nil && !r.DryRun { // the file may be the backup's own, which has no entries
			r.departedAddons(ctx, "is not in the file: add it before you use --prune")
			return r.pruneReleases(ctx)
		}
		return nil
	}
	isNew := r.input.Lead() == ""
	if isNew && r.DryRun {
		for _, o := range r.Addons.own {
			if o.release != nil {
				r.showRelease(o.release.Outline())
				continue
			}
			r.show(&addon.Reply{Result: addon.Result{Name: o.Name, DryRun: true, Changes: o.creations}, Differs: true})
		}
		return nil
	}
	var pending []string
	for _, o := range r.Addons.own {
		if o.release != nil {
			if err := r.applyRelease(ctx, o, pending); err != nil {
				return err
			}
			pending = nil
			continue
		}
		reply, err := r.reviewAddon(ctx, o)
		if r.DryRun && err != nil && (r.result.Changed || len(r.plan.Stages) > 0) && ctx.Err() == nil {
			r.note("add-on %s may depend on the changes before it; without them: %v", o.Name, err)
			continue
		}
		if !r.DryRun && exitcode.Of(err) == exitcode.Usage && len(pending) > 0 { // it may need their CRDs or namespaces
			if waited := r.waitForAddons(ctx, pending); waited != nil {
				return errors.Join(err, waited)
			}
			pending = nil
			reply, err = r.reviewAddon(ctx, o)
		}
		if err == nil {
			err = r.storeAddon(ctx, o.Request, reply)
		}
		if err != nil {
			return err
		}
		if reply.Differs || reply.Addon != nil && reply.Addon.State != addons.Ready {
			pending = append(pending, o.Name)
		}
	}
	if err := r.waitForAddons(ctx, pending); err != nil || isNew {
		return err
	}
	if err := r.pruneAddons(ctx); err != nil {
		return err
	}
	return r.pruneReleases(ctx)
}

func (r *run) reviewAddon(ctx context.Context, o *ownAddon) (*addon.Reply, error) {
	if o.chart != nil {
		apis, err := r.servedAPIs(ctx)
		if err == nil {
			err = r.Addons.renderOne(ctx, o, r.plan.Kubernetes, apis)
		}
		if err != nil {
			return nil, err
		}
	}
	o.Prune, o.TakeOver, o.Recreate = r.Prune, slices.Contains(r.Addons.TakeOver, o.Name), slices.Contains(r.Addons.Recreate, o.Name)
	reply, err := r.syncAddon(ctx, addon.Review, o.Request)
	if o.chart != nil && err == nil && reply.Differs {
		reply.Notes = append(reply.Notes, "add-on "+o.Name+onlyRendered)
		for _, warning := range o.warnings {
			reply.Notes = append(reply.Notes, plain.Text("helm warns of add-on "+o.Name+": "+warning))
		}
	}
	return reply, o.pointToHelm(err)
}

// storeAddon shows a review, asks its question, and stores the add-on.
func (r *run) storeAddon(ctx context.Context, q addon.Request, review *addon.Reply) error {
	r.show(review)
	if r.DryRun || !review.Differs {
		return nil
	}
	q.Confirmed = review.Question
	if review.Question != "" {
		if yes, err := r.Confirm(review.Question); err != nil || !yes {
			return cmp.Or[error](err, exitcode.Errorf(exitcode.Refused, "the change of add-on %s was not confirmed", q.Name))
		}
	}
	_, err := r.syncAddon(ctx, addon.Store, q)
	if err == nil {
		r.result.Changed, r.result.Addons[len(r.result.Addons)-1].DryRun = true, false
	}
	return err
}

func (r *run) waitForAddons(ctx context.Context, names []string) error {
	if r.DryRun {
		return nil
	}
	for _, name := range names {
		reply, err := r.syncAddon(ctx, addon.Wait, addon.Request{Name: name})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(r.result.Addons, func(a addon.Result) bool { return a.Name == name }); i >= 0 {
			r.result.Addons[i].Addon = reply.Addon
		}
		if reply.Addon == nil {
			fmt.Fprintf(r.Progress, "add-on %s is removed\n", name)
		} else {
			fmt.Fprintln(r.Progress, plain.Line(reply.Addon.String()))
		}
	}
	return nil
}

// pruneAddons removes the add-ons that came from the file, and are no longer in it.
func (r *run) pruneAddons(ctx context.Context) error {
	if r.Addons.Incomplete {
		if r.Prune {
			r.departedAddons(ctx, "stays, because this file is a copy without your own add-ons; to remove one, run hactl addon rm NAME")
		}
		return nil
	}
	if !r.Prune {
		r.departedAddons(ctx, "is no longer in the file, and stays until --prune")
		return nil
	}
	for _, name := range r.departedAddons(ctx, "") {
		q := addon.Request{Name: name, Remove: true}
		review, err := r.syncAddon(ctx, addon.Review, q)
		if err == nil {
			err = r.storeAddon(ctx, q, review)
		}
		if err == nil {
			err = r.waitForAddons(ctx, []string{name})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// departedAddons returns those add-ons, and adds the note for each, if there is one.
func (r *run) departedAddons(ctx context.Context, note string) (names []string) {
	if r.result.Health == status.Down {
		return nil
	}
	existing, err := r.listAddons(ctx)
	if err != nil && r.Prune {
		r.note("no add-on was pruned: %v", err)
	}
	for _, a := range existing {
		if a.FromFile && !r.lists(a.Name) {
			names = append(names, a.Name)
			if note != "" {
				r.note("add-on %s %s", a.Name, note)
			}
		}
	}
	return names
}

func (r *run) lists(name string) bool {
	return slices.ContainsFunc(r.Cluster.Addons.Own, func(a config.OwnAddon) bool { return a.Name == name })
}

func (r *run) listAddons(ctx context.Context) ([]addon.Info, error) {
	var l addon.Listing
	out, err := r.lead().quiet().hactl(ctx, "", "addon", "ls", "-o", "json")
	if err == nil {
		err = json.Unmarshal(out, &l)
	}
	return l.Addons, err
}

// servedAPIs returns the cluster's APIs as a chart asks for them.
func (r *run) servedAPIs(ctx context.Context) ([]string, error) {
	versions, err := r.lead().output(ctx, r.kubectlCommand("api-versions")...)
	if err != nil {
		return nil, fmt.Errorf("list the cluster's APIs on %s: %w", r.leadName(), err)
	}
	kinds, err := r.lead().output(ctx, r.kubectlCommand("api-resources", "--no-headers")...)
	if len(kinds) == 0 && err != nil { // it also fails if only an aggregated API does not answer
		return nil, fmt.Errorf("list the cluster's APIs on %s: %w", r.leadName(), err)
	}
	apis := strings.Fields(string(versions))
	for line := range strings.Lines(string(kinds)) {
		if f := strings.Fields(line); len(f) >= 4 { // it ends with the version, the scope and the kind
			apis = append(apis, f[len(f)-3]+"/"+f[len(f)-1])
		}
	}
	return apis, nil
}

// syncAddon has a master take one step for an add-on.
func (r *run) syncAddon(ctx context.Context, step addon.Step, q addon.Request) (reply *addon.Reply, err error) {
	q.Step, q.Timeout = step, r.Addons.Timeout
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	m := r.lead()
	if step != addon.Wait {
		m = m.quiet()
	}
	args := slices.Concat([]string{"addon", "sync"}, r.Flags.Addon, []string{q.Name})
	out, err := remote.Hactl(ctx, m.host, remote.Command{Args: args, Stdin: bytes.NewReader(request), Stderr: m.progress})
	if older.LacksCommand(err, "sync") {
		return nil, exitcode.Errorf(exitcode.Refused, "the hactl on %s %w", r.leadName(), errNoSync).WithHint("--packages DIR, to upgrade it")
	}
	if err == nil {
		err = json.Unmarshal(out, &reply)
	}
	if err != nil && step != addon.Wait {
		err = fmt.Errorf("add-on %s: %w", q.Name, err)
	}
	return reply, err
}

// show prints a review, and adds it to the result. Only -v prints the whole of objects that come or go.
func (r *run) show(review *addon.Reply) {
	r.result.Notes = append(r.result.Notes, review.Notes...)
	if !review.Differs {
		return
	}
	r.result.Addons, r.result.Changed = append(r.result.Addons, review.Result), r.result.Changed || r.DryRun
	for _, w := range review.Warnings {
		fmt.Fprintln(r.Progress, plain.Line("warning: "+w.String()))
	}
	for _, c := range review.Changes {
		if c.Action == applier.Unchanged {
			continue
		}
		line := fmt.Sprintf("add-on %s  %s %s", review.Name, c.Action, c.Ref)
		if c.Reason != "" && (c.Action != applier.Create || r.DryRun) {
			line += " (" + c.Reason + ")"
		}
		fmt.Fprintln(r.Progress, plain.Line(line))
		if r.Verbose || c.Action == applier.Update || c.Action == applier.Recreate {
			for text := range strings.Lines(c.Diff) {
				fmt.Fprintln(r.Progress, plain.Line("    "+strings.TrimSuffix(text, "\n")))
			}
		}
	}
}

func (r *run) note(format string, args ...any) {
	r.result.Notes = append(r.result.Notes, plain.Text(fmt.Sprintf(format, args...)))
}
