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
func (h runner) Run(ctx context.Context) error {
	for {
		var part upgrade.Part
		resumed := false
		r, err := h.Store.Change(ctx, func(r *upgrade.Record) (err error) {
			if r.Program != h.Program {
				return upgrade.ErrNotNext
			}
			resumed = r.Doing != nil
			part, err = r.Begin(h.Name, time.Now().UTC())
			return err
		})
		if errors.Is(err, upgrade.ErrNotNext) {
			return nil
		}
		if err != nil {
			return err
		}
		h.Journaled(string(part), steps.Begun)
		h.Say("%s: begins: %s, from %s to %s", h.Name, part, r.From, r.To)
		began := time.Now()
		changed, failed := h.do(ctx, r, part, resumed)
		if ctx.Err() != nil {
			return context.Cause(ctx) // the next run continues
		}
		e := event.Event{
			Source: "upgrade", Unit: string(part), Action: "upgrade", Reason: "next in the rollout order", Detail: r.From + " to " + r.To,
			Result: "ok", Took: time.Since(began).Seconds(),
		}
		if r.Kind() == upgrade.KindFinalization {
			e.Detail = "finalized " + r.To
		}
		end := func(r *upgrade.Record) { r.Finish(time.Now().UTC()) }
		if failed != nil {
			h.Say("%s: failed: %v", h.Name, failed)
			rollbackError := ""
			if changed {
				rollbackError = h.rollBack(ctx, r, part)
			}
			e.Result = failed.Error()
			end = func(r *upgrade.Record) { r.Fail(failed.Error(), rollbackError, time.Now().UTC()) }
		}
		if err := h.end(ctx, part, end); err != nil {
			return err
		}
		h.Journaled(string(part), steps.Done)
		h.Record(e)
		h.Say("%s: ends: %s", h.Name, part)
	}
}

// end records how a part ended, if this master is still working on it.
func (h runner) end(ctx context.Context, part upgrade.Part, how func(*upgrade.Record)) error {
	_, err := h.Store.Change(ctx, func(r *upgrade.Record) error {
		if r.Doing == nil || r.Doing.Master != h.Name || r.Doing.Part != part {
			return upgrade.ErrNotNext
		}
		how(r)
		return nil
	})
	return err
}

// do returns whether the running binaries may have changed, and why the part failed. resumed: an earlier
// run was interrupted in the middle of the part.
func (h runner) do(ctx context.Context, r upgrade.Record, part upgrade.Part, resumed bool) (changed bool, failed error) {
	if part == upgrade.Programs {
		ctx, cancel := context.WithTimeout(ctx, artifacts.FetchTimeout)
		defer cancel()
		return false, h.Work.Gather(ctx, r)
	}
	ctx, cancel := pressure.WithTimeout(ctx, changeTimeout)
	defer cancel()
	// An interrupted part may itself be the problem, and has to be completed.
	if !h.Work.Begun(r, part) {
		if err := h.Healthy(ctx, r, part); err != nil {
			return resumed, fmt.Errorf("the cluster is not healthy: %w", err)
		}
	}
	return true, h.Work.Change(ctx, r, part, r.To)
}

// rollBack undoes the part on this master, or returns why that failed.
func (h runner) rollBack(ctx context.Context, r upgrade.Record, part upgrade.Part) string {
	h.Say("%s: rolling back to %s", h.Name, r.From)
	ctx, cancel := pressure.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := h.Work.Change(ctx, r, part, r.From); err != nil {
		h.Say("%s: could not roll back: %v", h.Name, err)
		return err.Error()
	}
	return ""
}
