package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/status/event"
)

// changeTimeout limits a part, which may have to wait for other masters before its restart. An overloaded
// machine gets more time, because a rollback would only start the slow server once more.
const changeTimeout = 5 * time.Minute

// runner does the parts of one master, and keeps the upgrade's record up to date.
type runner struct {
	Name    string
	Store   recordStore
	Program string // what Work upgrades: upgrade.Record.Program
	Work    work
	// Healthy returns an error if the cluster cannot spare what the part restarts.
	Healthy func(context.Context, upgrade.Record, upgrade.Part) error
	// Say reports progress to users, and Record records how a part ended.
	Say    func(format string, args ...any)
	Record func(event.Event)
	// Journaled is called when etcd has the beginning or the end of a part.
	Journaled func(part, state string)
}

// work changes the binaries of Kubernetes, or those of hactl.
type work interface {
	// Gather makes sure that this master has both versions, and can run the new one, before
	// anything changes.
	Gather(context.Context, upgrade.Record) error
	// Begun reports whether the part has begun to run the new version.
	Begun(upgrade.Record, upgrade.Part) bool
	// Change makes the part run a version, and returns an error unless it works with that version.
	Change(ctx context.Context, r upgrade.Record, part upgrade.Part, version string) error
}

// recordStore stores the record of the upgrade; upgrade.Store is one.
type recordStore interface {
	Change(context.Context, func(*upgrade.Record) error) (upgrade.Record, error)
}

// Run does one part after another while this master is next. A part that fails ends the
// upgrade, and the record says why; Run does not return that as an error.
func (r runner) Run(ctx context.Context) error {
	for {
		var part upgrade.Part
		resumed := false
		rec, err := r.Store.Change(ctx, func(rec *upgrade.Record) (err error) {
			if rec.Program != r.Program {
				return upgrade.ErrNotNext
			}
			resumed = rec.Doing != nil
			part, err = rec.Begin(r.Name, time.Now().UTC())
			return err
		})
		if errors.Is(err, upgrade.ErrNotNext) {
			return nil
		}
		if err != nil {
			return err
		}
		r.Journaled(string(part), steps.Begun)
		r.Say("%s: begins: %s, from %s to %s", r.Name, part, rec.From, rec.To)
		began := time.Now()
		changed, failed := r.do(ctx, rec, part, resumed)
		if ctx.Err() != nil {
			return context.Cause(ctx) // the next run continues
		}
		e := event.Event{
			Source: "upgrade", Unit: string(part), Action: "upgrade", Reason: "next in the rollout order", Detail: rec.From + " to " + rec.To,
			Result: "ok", Took: time.Since(began).Seconds(),
		}
		if rec.Kind() == upgrade.KindFinalization {
			e.Detail = "finalized " + rec.To
		}
		end := func(rec *upgrade.Record) { rec.Finish(time.Now().UTC()) }
		if failed != nil {
			r.Say("%s: failed: %v", r.Name, failed)
			rollbackError := ""
			if changed {
				rollbackError = r.rollBack(ctx, rec, part)
			}
			e.Result = failed.Error()
			end = func(rec *upgrade.Record) { rec.Fail(failed.Error(), rollbackError, time.Now().UTC()) }
		}
		if err := r.end(ctx, part, end); err != nil {
			return err
		}
		r.Journaled(string(part), steps.Done)
		r.Record(e)
		r.Say("%s: ends: %s", r.Name, part)
	}
}

// end records how a part ended, if this master is still working on it.
func (r runner) end(ctx context.Context, part upgrade.Part, how func(*upgrade.Record)) error {
	_, err := r.Store.Change(ctx, func(rec *upgrade.Record) error {
		if rec.Doing == nil || rec.Doing.Master != r.Name || rec.Doing.Part != part {
			return upgrade.ErrNotNext
		}
		how(rec)
		return nil
	})
	return err
}

// do returns whether the running binaries may have changed, and why the part failed. resumed: an earlier
// run was interrupted in the middle of the part.
func (r runner) do(ctx context.Context, rec upgrade.Record, part upgrade.Part, resumed bool) (changed bool, failed error) {
	if part == upgrade.Programs {
		ctx, cancel := context.WithTimeout(ctx, artifacts.FetchTimeout)
		defer cancel()
		return false, r.Work.Gather(ctx, rec)
	}
	ctx, cancel := pressure.WithTimeout(ctx, changeTimeout)
	defer cancel()
	// An interrupted part may itself be the problem, and has to be completed.
	if !r.Work.Begun(rec, part) {
		if err := r.Healthy(ctx, rec, part); err != nil {
			return resumed, fmt.Errorf("the cluster is not healthy: %w", err)
		}
	}
	return true, r.Work.Change(ctx, rec, part, rec.To)
}

// rollBack undoes the part on this master, or returns why that failed.
func (r runner) rollBack(ctx context.Context, rec upgrade.Record, part upgrade.Part) string {
	r.Say("%s: rolling back to %s", r.Name, rec.From)
	ctx, cancel := pressure.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := r.Work.Change(ctx, rec, part, rec.From); err != nil {
		r.Say("%s: could not roll back: %v", r.Name, err)
		return err.Error()
	}
	return ""
}
