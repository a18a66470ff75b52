package stream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/sleep"
)

// resumeWait is how long a destination may take to say where its chain ends.
const resumeWait = time.Minute

// errForked means that etcd no longer has the history that was stored.
var errForked = errors.New("etcd's history differs from the stored one, as it does after a return to older disk images")

// resume finds the revision after which t continues: the end of the stored chain, or else the newest full backup.
func (t *term) resume(ctx context.Context, all ledger.Streams) (err error) {
	ctx, cancel := context.WithTimeout(ctx, resumeWait)
	defer cancel()
	if t.keys, err = t.cfg.Keys(ctx); err != nil {
		return err
	}
	if t.target, err = t.cfg.Open(); err != nil {
		return err
	}
	if err := t.checkDirectory(ctx); err != nil {
		return err
	}
	full, err := t.fullBackups(ctx, t.target)
	if err != nil {
		return err
	}
	if len(full) > 0 {
		t.base.Store(full[0].Revision)
	}
	end, err := t.lastPiece(ctx, all, full)
	if err != nil {
		return err
	}
	if all, err = t.poll(ctx); err != nil { // after the listing, since another master may still write
		return err
	}
	t.latest = all.Revision
	if max(end.Last, t.base.Load()) > t.latest {
		return errForked
	}
	if end.Last == 0 {
		t.restart(nil)
		return nil
	}
	t.read, t.state.Revision = end.Last, end.Last
	switch p, err := chain.Get(ctx, chain.FolderOf(t.target, t.id), t.id, end, t.keys.Identities); {
	case err == nil:
		t.began.Store(p.Began)
		t.digest = p.Revisions[len(p.Revisions)-1].Digest()
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrKey), errors.Is(err, backup.ErrNewer), errors.Is(err, chain.ErrForeign):
		t.restart(err)
	default:
		return err
	}
	return nil
}

// checkDirectory notes whether the destination is on this master's disk, and refuses that if it should be a share.
func (t *term) checkDirectory(ctx context.Context) error {
	dir, is := t.target.(interface {
		OwnDisk() bool
		Shared(newest string) error
	})
	if !is {
		return nil
	}
	s, err := t.cfg.Ledger.State(ctx)
	if newest := s.Shared(t.cfg.URL, t.cfg.Master); err == nil && newest != "" {
		err = dir.Shared(newest)
	}
	t.state.OwnDisk = dir.OwnDisk()
	return err
}

// fullBackups returns the complete ones with the term's id, the newest first.
func (t *term) fullBackups(ctx context.Context, in backup.Target) ([]backup.Entry, error) {
	all, err := in.List(ctx)
	return slices.DeleteFunc(all, func(e backup.Entry) bool { return e.ID != t.id || !e.Whole }), err
}

// lastPiece returns the zero Name if there is none. It lists as few as it can: a folder may have a million.
func (t *term) lastPiece(ctx context.Context, all ledger.Streams, full []backup.Entry) (chain.Name, error) {
	from := []int64{0}
	for _, e := range full[:min(len(full), 2)] {
		from = append(from, e.Revision)
	}
	for _, s := range all.All {
		if s.URL == t.cfg.URL {
			from = append(from, s.Revision)
		}
	}
	slices.Sort(from)
	for _, revision := range slices.Backward(slices.Compact(from)) {
		names, err := chain.List(ctx, chain.FolderOf(t.target, t.id), revision)
		if err != nil {
			return chain.Name{}, err
		}
		if len(names) > 0 {
			return names[len(names)-1], nil
		}
	}
	return chain.Name{}, nil
}

// restart begins a new chain: at the newest full backup if t has not got that far, and otherwise now. why is
// nil if there was no chain.
func (t *term) restart(why error) {
	if why != nil && t.state.Revision+int64(len(t.queue)) > 0 {
		t.broke(why)
	}
	if base := t.base.Load(); base > t.read {
		t.read = base
	} else {
		t.read = t.latest
	}
	t.began.Store(t.read)
	t.digest = ""
}

func (w *Writer) broke(why error) {
	w.state.Broke = &ledger.Failure{Since: time.Now().UTC(), Error: why.Error()}
}

// checkBaseEvery is how many ticks pass until the full backups are listed again, if there is one.
const checkBaseEvery = 600

// keepBase makes a full backup while the chain has none. It also does if the newest is old, as it can be in a
// master's own directory: the chain is only pruned up to a full backup.
func (t *term) keepBase(ctx context.Context) {
	var listed, notBefore time.Time
	pause, old := 2*retryAfter*t.cfg.Tick, false
	for sleep.For(ctx, t.cfg.Tick) {
		lacks := func() bool { return t.base.Load() < t.began.Load() || old }
		checkedLately := !lacks() && time.Since(listed) < checkBaseEvery*t.cfg.Tick
		if !t.leads.Load() || checkedLately || time.Since(listed) < retryAfter*t.cfg.Tick {
			continue
		}
		listed = time.Now()
		newest, err := t.newestFull(ctx)
		if err != nil {
			continue // the uploads will say why
		}
		t.base.Store(newest.Revision)
		old = time.Since(newest.Made) > max(t.cfg.Retention.Span(), 3*t.cfg.Retention.Every, time.Hour)
		if !lacks() {
			pause, notBefore = 2*retryAfter*t.cfg.Tick, time.Time{}
			continue
		}
		// Each full backup pushes an old one out of the other destinations, so they become rarer. Save records its own failures.
		if time.Now().After(notBefore) && !errors.Is(t.cfg.Save(ctx), ledger.ErrBusy) {
			listed, notBefore, pause = time.Time{}, time.Now().Add(pause), min(8*pause, max(pause, t.cfg.Retention.Every))
		}
	}
}

// newestFull returns the zero Entry if there is none.
func (t *term) newestFull(ctx context.Context) (backup.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, resumeWait)
	defer cancel()
	target, err := t.cfg.Open()
	if err != nil {
		return backup.Entry{}, err
	}
	full, err := t.fullBackups(ctx, target)
	if err != nil {
		return backup.Entry{}, fmt.Errorf("list the full backups: %w", err)
	}
	return append(full, backup.Entry{})[0], nil
}
