package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/status"
)

// addonSync makes the user's add-ons what the file says. It hands those that are Helm releases to releases.
type addonSync struct {
	*Config
	found    *findings
	lead     *leadMaster
	plan     *plan.Plan
	releases *releases
	result   *Result
}

// check finds, before any machine is changed, the faults of add-ons that do not depend on the API server.
func (s *addonSync) check(ctx context.Context) error {
	if len(s.Cluster.Addons.Own) == 0 {
		return nil
	}
	if !s.withAddons() {
		s.result.note("the add-ons in the file are not applied with --restore or --adopt; a later run does that")
		return nil
	}
	var apis []string
	if report := s.found.Status; report != nil && report.Verdict != status.Down { // this run may repair a cluster that does not answer
		existing, _ := s.lead.listAddons(ctx)
		for _, info := range existing {
			if s.lists(info.Name) && !info.FromFile && !slices.Contains(s.Addons.TakeOver, info.Name) {
				return addon.NotFromFile(info.Name)
			}
		}
		apis, _ = s.lead.servedAPIs(ctx)
	}
	err := s.Addons.render(ctx, s.plan.Kubernetes, apis)
	if err == nil {
		err = s.releases.fetchCharts(ctx, s.Addons.own...)
	}
	unhealthy := apis == nil || s.found.Status.Verdict != status.Healthy
	if err != nil && ctx.Err() == nil && s.found.hasCluster() && unhealthy {
		fmt.Fprintf(s.Progress, "warning: %v\nThe cluster is not healthy, so the machines come first, and the chart is then rendered again.\n", err)
		return nil
	}
	return err
}

// apply stores the add-ons in the order of the file, waits for all of them, and then prunes others.
func (s *addonSync) apply(ctx context.Context) error {
	if !s.withAddons() {
		if s.Backup != nil && !s.DryRun { // the file may be the backup's own, which has no entries
			s.departed(ctx, "is not in the file: add it before you use --prune")
			return s.releases.prune(ctx)
		}
		return nil
	}
	isNew := !s.found.hasCluster()
	if isNew && s.DryRun {
		for _, o := range s.Addons.own {
			if o.release != nil {
				s.releases.show(o.release.Outline())
				continue
			}
			s.result.show(s.Config, &addon.Reply{Result: addon.Result{Name: o.Name, DryRun: true, Changes: o.creations}, Differs: true})
		}
		return nil
	}
	var pending []string
	for _, o := range s.Addons.own {
		if o.release != nil {
			if err := s.waitFor(ctx, pending); err != nil { // the release's hooks and lookups may need them
				return err
			}
			if err := s.releases.apply(ctx, o); err != nil {
				return err
			}
			pending = nil
			continue
		}
		reply, err := s.review(ctx, o)
		followsChanges := s.result.Changed || len(s.plan.Stages) > 0
		if s.DryRun && err != nil && followsChanges && ctx.Err() == nil {
			s.result.note("add-on %s may depend on the changes before it; without them: %v", o.Name, err)
			continue
		}
		if !s.DryRun && exitcode.Of(err) == exitcode.Usage && len(pending) > 0 { // the add-on may need their CRDs or namespaces
			if waited := s.waitFor(ctx, pending); waited != nil {
				return errors.Join(err, waited)
			}
			pending = nil
			reply, err = s.review(ctx, o)
		}
		if err == nil {
			err = s.store(ctx, o.Request, reply)
		}
		if err != nil {
			return err
		}
		unready := reply.Addon != nil && reply.Addon.State != addons.Ready
		if reply.Differs || unready {
			pending = append(pending, o.Name)
		}
	}
	if err := s.waitFor(ctx, pending); err != nil || isNew {
		return err
	}
	if err := s.prune(ctx); err != nil {
		return err
	}
	return s.releases.prune(ctx)
}

func (s *addonSync) review(ctx context.Context, o *ownAddon) (*addon.Reply, error) {
	if o.chart != nil {
		apis, err := s.lead.servedAPIs(ctx)
		if err == nil {
			err = s.Addons.renderOne(ctx, o, s.plan.Kubernetes, apis)
		}
		if err != nil {
			return nil, err
		}
	}
	o.Prune, o.TakeOver, o.Recreate = s.Prune, slices.Contains(s.Addons.TakeOver, o.Name), slices.Contains(s.Addons.Recreate, o.Name)
	reply, err := s.lead.syncAddon(ctx, addon.Review, o.Request)
	if o.chart != nil && err == nil && reply.Differs {
		reply.Notes = append(reply.Notes, "add-on "+o.Name+onlyRendered)
		for _, warning := range o.warnings {
			reply.Notes = append(reply.Notes, plain.Text("helm warns of add-on "+o.Name+": "+warning))
		}
	}
	return reply, o.pointToHelm(err)
}

// store shows a review, asks its question, and stores the add-on.
func (s *addonSync) store(ctx context.Context, q addon.Request, review *addon.Reply) error {
	s.result.show(s.Config, review)
	if s.DryRun || !review.Differs {
		return nil
	}
	q.Confirmed = review.Question
	if review.Question != "" {
		if yes, err := s.Confirm(review.Question); err != nil || !yes {
			return cmp.Or[error](err, exitcode.Errorf(exitcode.Refused, "the change of add-on %s was not confirmed", q.Name))
		}
	}
	_, err := s.lead.syncAddon(ctx, addon.Store, q)
	if err == nil {
		s.result.Changed, s.result.Addons[len(s.result.Addons)-1].DryRun = true, false
	}
	return err
}

func (s *addonSync) waitFor(ctx context.Context, names []string) error {
	if s.DryRun {
		return nil
	}
	for _, name := range names {
		reply, err := s.lead.syncAddon(ctx, addon.Wait, addon.Request{Name: name})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(s.result.Addons, func(a addon.Result) bool { return a.Name == name }); i >= 0 {
			s.result.Addons[i].Addon = reply.Addon
		}
		if reply.Addon == nil {
			fmt.Fprintf(s.Progress, "add-on %s is removed\n", name)
		} else {
			fmt.Fprintln(s.Progress, plain.Line(reply.Addon.String()))
		}
	}
	return nil
}

// prune removes the add-ons that came from the file, and are no longer in it.
func (s *addonSync) prune(ctx context.Context) error {
	if s.Addons.Incomplete {
		if s.Prune {
			s.departed(ctx, "stays, because this file is a copy without your own add-ons; to remove one, run hactl addon rm NAME")
		}
		return nil
	}
	if !s.Prune {
		s.departed(ctx, "is no longer in the file, and stays until --prune")
		return nil
	}
	for _, name := range s.departed(ctx, "") {
		q := addon.Request{Name: name, Remove: true}
		review, err := s.lead.syncAddon(ctx, addon.Review, q)
		if err == nil {
			err = s.store(ctx, q, review)
		}
		if err == nil {
			err = s.waitFor(ctx, []string{name})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// departed returns the add-ons that prune would remove, and adds a note about each to the result, unless note is empty.
func (s *addonSync) departed(ctx context.Context, note string) (names []string) {
	if s.result.Health == status.Down {
		return nil
	}
	existing, err := s.lead.listAddons(ctx)
	if err != nil && s.Prune {
		s.result.note("no add-on was pruned: %v", err)
	}
	for _, info := range existing {
		if info.FromFile && !s.lists(info.Name) {
			names = append(names, info.Name)
			if note != "" {
				s.result.note("add-on %s %s", info.Name, note)
			}
		}
	}
	return names
}

func (s *addonSync) lists(name string) bool {
	return slices.ContainsFunc(s.Cluster.Addons.Own, func(a config.OwnAddon) bool { return a.Name == name })
}

// show prints a review, and adds it to the result. Only -v prints the whole of objects that come or go.
func (r *Result) show(cfg *Config, review *addon.Reply) {
	r.Notes = append(r.Notes, review.Notes...)
	if !review.Differs {
		return
	}
	r.Addons, r.Changed = append(r.Addons, review.Result), r.Changed || cfg.DryRun
	for _, w := range review.Warnings {
		fmt.Fprintln(cfg.Progress, plain.Line("warning: "+w.String()))
	}
	for _, c := range review.Changes {
		if c.Action == applier.Unchanged {
			continue
		}
		line := fmt.Sprintf("add-on %s  %s %s", review.Name, c.Action, c.Ref)
		wantsReason := c.Action != applier.Create || cfg.DryRun
		if c.Reason != "" && wantsReason {
			line += " (" + c.Reason + ")"
		}
		fmt.Fprintln(cfg.Progress, plain.Line(line))
		if cfg.Verbose || c.Action == applier.Update || c.Action == applier.Recreate {
			for text := range strings.Lines(c.Diff) {
				fmt.Fprintln(cfg.Progress, plain.Line("    "+strings.TrimSuffix(text, "\n")))
			}
		}
	}
}
