package chain

import (
	"context"
	"io"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/bounded"
)

// Retention says how far back a chain reaches: to the oldest of the newest Keep full backups, which are made
// Every so often. Older backups stay restorable, but only as they are.
type Retention struct {
	Keep  int
	Every time.Duration
}

// week is how long a chain stays for a backup that is wanted, and after the cluster was restored.
const week = 7 * 24 * time.Hour

// deleteWait is how long the removal of one piece may take.
const deleteWait = time.Minute

// Pruned sums up the pieces that Prune removes from one folder. There may be thousands.
type Pruned struct {
	ID     string // of the cluster that wrote them
	Pieces int
	Last   Name
}

// Prune removes the owner's pieces in t that none of the backups in all needs. In a dry run it only reports them.
func (r Retention) Prune(ctx context.Context, t backup.Target, all []backup.Entry, o backup.Owner, dryRun bool) (gone []Pruned, err error) {
	own := wholeOf(all, o.ID)
	if len(own) == 0 {
		return nil, nil
	}
	remove := func(id string, before int64) error {
		p, err := removeBefore(ctx, FolderOf(t, id), before, dryRun)
		p.ID = id
		if p.Pieces > 0 && err == nil {
			gone = append(gone, p)
		}
		return err
	}
	if err := remove(o.ID, r.oldest(own, o.Wanted)); err != nil {
		return nil, err
	}
	for _, id := range o.Earlier {
		// The cluster that had the id may still run, as after a practice restore.
		theirs, long := wholeOf(all, id), own[0].Made.Add(-max(week, r.Span()))
		if len(theirs) == 0 || theirs[0].Made.After(long) {
			continue
		}
		since, err := List(ctx, FolderOf(t, id), theirs[0].Revision)
		if err == nil && !slices.ContainsFunc(since, func(n Name) bool { return n.Time.After(long) }) {
			err = remove(id, math.MaxInt64)
		}
		if err != nil {
			return gone, err
		}
	}
	return gone, nil
}

// Span is how far back a chain reaches.
func (r Retention) Span() time.Duration {
	return time.Duration(min(float64(r.Keep)*float64(r.Every), math.MaxInt64/2))
}

// oldest returns the revision of the oldest backup from which the chain must lead to the present. own has the
// newest first. A master's own directory may only have a few of the backups, so their age counts, too.
func (r Retention) oldest(own []backup.Entry, wanted []string) (revision int64) {
	for i, e := range own {
		age := own[0].Made.Sub(e.Made)
		retained := i < r.Keep && age <= r.Span()
		stillWanted := slices.Contains(wanted, e.Name) && age <= week
		if i == 0 || retained || stillWanted {
			revision = e.Revision
		}
	}
	return revision
}

func wholeOf(all []backup.Entry, id string) []backup.Entry {
	return slices.DeleteFunc(slices.Clone(all), func(e backup.Entry) bool { return e.ID != id || !e.Whole })
}

// removeBefore removes the pieces that end before the revision.
func removeBefore(ctx context.Context, f backup.Folder, revision int64, dryRun bool) (p Pruned, err error) {
	g, removing := errgroup.WithContext(ctx)
	g.SetLimit(ahead)
	err = f.Names(ctx, readMark(ctx, f), func(text string) bool {
		n, ours := parseName(text)
		old := ours && n.Last < revision
		if old {
			p.Pieces, p.Last = p.Pieces+1, n
		}
		if old && !dryRun {
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(removing, deleteWait)
				defer cancel()
				_, err := bounded.Call(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, f.Delete(ctx, text) })
				return err
			})
		}
		reachedKept := ours && !old
		return removing.Err() == nil && !reachedKept
	})
	if failed := g.Wait(); failed != nil {
		return p, failed
	}
	if err != nil || dryRun || p.Pieces == 0 {
		return p, err
	}
	return p, writeMark(ctx, f, p.Last)
}

// markName is the file with the name of the last piece that was pruned. In a bucket with versioning, each pruned
// piece leaves a delete marker, and a listing from the start would have to pass millions of them.
const markName = "pruned"

// readMark returns the name up to which f has no pieces; empty: that is unknown, which only costs time.
func readMark(ctx context.Context, f backup.Folder) string {
	r, err := f.Open(ctx, markName)
	if err != nil {
		return ""
	}
	defer r.Close()
	text, _ := io.ReadAll(io.LimitReader(r, 1<<10)) // a part of a name is none
	if _, ok := parseName(string(text)); !ok {
		return ""
	}
	return string(text)
}

func writeMark(ctx context.Context, f backup.Folder, last Name) error {
	if _, ok := f.(backup.Versioned); !ok {
		return nil
	}
	return f.Put(ctx, markName, []byte(last.String()))
}
