package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
)

// Rollback undoes the last upgrade, or the part of it that was done, and shows the progress.
func Rollback(ctx context.Context, o Options) error {
	s, err := connect(o)
	if err != nil {
		return err
	}
	defer s.store.Close()
	now, err := s.current(ctx)
	if err != nil {
		return err
	}
	if err := reversible(now); err != nil {
		return err
	}
	fmt.Fprintf(o.Progress, "rolling back %s from %s to %s\n", now.Of(), now.To, now.From)
	if err := s.checkRollback(ctx, now); err != nil || o.DryRun {
		return err
	}
	if yes, err := o.Confirm("Roll all masters back to " + now.From + "?"); err != nil || !yes {
		return err
	}
	if err := s.reverse(ctx, now); err != nil {
		return err
	}
	return s.follow(ctx)
}

// reversible refuses if r is not an upgrade that can be rolled back.
func reversible(r upgrade.Record) error {
	runsOld := func(m upgrade.Master) bool { return m.Hactl != "" && m.Hactl != r.To } // it keeps etcd from converting its data
	oldStillRuns := r.UnderWay() && slices.ContainsFunc(r.Masters, runsOld)
	switch {
	case r.Kind() == upgrade.KindNone:
		return exitcode.Errorf(exitcode.Refused, "there is no upgrade to undo").WithHint("hactl upgrade plan --from DIR")
	case r.Kind().IsRollback() && r.UnderWay():
		return exitcode.Errorf(exitcode.Refused, "the rollback to %s is in progress", r.To).WithHint("hactl upgrade apply continues it")
	case r.Kind().IsRollback():
		return exitcode.Errorf(exitcode.Refused, "the last upgrade has already been undone").WithHint("hactl upgrade plan --from DIR")
	case r.OneWay && !oldStillRuns:
		return exitcode.Errorf(exitcode.Refused, "hactl %s cannot be rolled back: once all masters ran it, its etcd converted the data", r.To).
			WithHint("hactl restore FROM, with the binaries of %s and a backup from before the upgrade", r.From)
	}
	return nil
}

// checkRollback prints the findings against rolling back r, and returns an error if one prevents it.
func (s *session) checkRollback(ctx context.Context, r upgrade.Record) error {
	if err := plan.CheckIgnore(s.Ignore); err != nil {
		return badIgnore(err, "rollback")
	}
	found, err := s.againstRollback(ctx, r)
	if err != nil {
		return err
	}
	fmt.Fprint(s.Progress, found.String())
	if failed := found.Errors(); len(failed) > 0 {
		return exitcode.Errorf(exitcode.Unhealthy, "%s should not be rolled back now", s.cluster.Name).
			WithHint("follow the advice above, or insist with --ignore %s", strings.Join(failed, ","))
	}
	return nil
}

func (s *session) againstRollback(ctx context.Context, r upgrade.Record) (finding.List, error) {
	if !r.Kind().OfHactl() {
		return plan.Rollback(ctx, s.Layout, r, s.Ignore), nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	held, err := podhold.Store{KV: s.store.Client}.Marked(ctx)
	return plan.RollbackHactl(held, s.Ignore), err
}

// reverse pauses the upgrade, waits until no master is in the middle of a part, and replaces the record
// with that of the rollback. It refuses if that is not the upgrade that was checked.
func (s *session) reverse(ctx context.Context, checked upgrade.Record) error {
	report, err := s.report(ctx)
	if err != nil {
		return err
	}
	waiting := ""
	wait := steps.Wait{Every: time.Second, Ended: func(ctx context.Context, _ error) error { return context.Cause(ctx) }}
	return wait.Until(ctx, func(ctx context.Context) (string, error) {
		r, err := s.store.Change(ctx, func(r *upgrade.Record) error {
			return s.replaceWithRollback(r, checked, rollout.Down(report))
		})
		if err != nil || r.Doing == nil {
			return "", err
		}
		if waiting != r.Doing.Master {
			waiting = r.Doing.Master
			fmt.Fprintf(s.Progress, "waiting for %s to finish its part; %s: hactl upgrade apply then continues without it\n", waiting, report.RemovalHint(waiting))
		}
		return "a master is at work", nil
	})
}

// replaceWithRollback pauses r, and replaces it with its rollback unless a master is at work.
func (s *session) replaceWithRollback(r *upgrade.Record, checked upgrade.Record, down []string) (err error) {
	if !r.Began.Equal(checked.Began) {
		return exitcode.Errorf(exitcode.Refused, "%s started another step, to %s, in the meantime", r.By, r.To).WithHint("hactl upgrade status")
	}
	if err := reversible(*r); err != nil { // it may have ended in the meantime
		return err
	}
	if !r.UnderWay() { // masters may have joined since
		for _, m := range s.cluster.Masters {
			r.Include(m.Name)
		}
	}
	s.pause(r)
	if r.Doing == nil {
		*r, err = r.Rollback(s.By, time.Now().UTC(), down...)
	}
	return err
}
