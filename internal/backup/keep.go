package backup

import (
	"fmt"
	"slices"
	"time"
)

// Keep says which backups to keep. A backup stays if at least one of the numbers covers it.
type Keep struct {
	Last   int // the newest ones
	Hourly int // the newest one of each of that many hours with backups
	Daily  int
	Weekly int
}

// Owner says whose backups are pruned, and which of them must stay.
type Owner struct {
	ID string // as in the names of its backups
	// Earlier are the ids that the cluster had before it was restored or recovered.
	Earlier []string
	Wanted  []string // names of backups that were test-restored, or are being restored now
}

// goneAfter is how long an earlier cluster must have made no backup before it counts as gone. Its
// masters may still run beside the cluster that was restored from its data.
const goneAfter = 7 * 24 * time.Hour

// Surplus returns the backups of a cluster that need not be kept. Regardless of k, the newest
// complete backup of each id stays, and so do the wanted ones. Truncated backups do not count,
// and are removed once there is a newer complete one. It never returns backups of other clusters,
// or of an earlier one that may still run; once that is gone, its backups and the cluster's own
// are treated as one series.
func (k Keep) Surplus(all []Entry, o Owner) []Entry {
	all = slices.Clone(all)
	newestFirst(all)
	last := map[string]time.Time{} // when the newest backup of each id was made
	for _, e := range all {
		if _, seen := last[e.ID]; !seen {
			last[e.ID] = e.Made
		}
	}
	ended := func(id string) bool { return slices.Contains(o.Earlier, id) && last[o.ID].Sub(last[id]) >= goneAfter }
	ours := slices.DeleteFunc(all, func(e Entry) bool { return e.ID != o.ID && !ended(e.ID) })
	classes := []struct {
		keep   int
		period func(time.Time) string
		seen   map[string]bool
	}{
		{k.Hourly, func(t time.Time) string { return t.Format("2006-01-02 15") }, map[string]bool{}},
		{k.Daily, func(t time.Time) string { return t.Format(time.DateOnly) }, map[string]bool{}},
		{k.Weekly, func(t time.Time) string { year, week := t.ISOWeek(); return fmt.Sprint(year, week) }, map[string]bool{}},
	}
	var surplus []Entry
	whole := map[string]bool{} // ids for which a complete backup was seen
	count := 0
	for _, e := range ours {
		if !e.Whole {
			if count > 0 {
				surplus = append(surplus, e)
			}
			continue
		}
		count++
		stays := count <= k.Last || !whole[e.ID] || slices.Contains(o.Wanted, e.Name)
		whole[e.ID] = true
		for _, c := range classes {
			if p := c.period(e.Made.UTC()); !c.seen[p] && len(c.seen) < c.keep {
				c.seen[p] = true
				stays = true
			}
		}
		if !stays {
			surplus = append(surplus, e)
		}
	}
	return surplus
}
