//go:build faults && upgrade

package lease

import (
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// During an upgrade, podmasters of the first release and of today share a lock. Today's have
// quick terms, which the first release does not know. Each fault happens to a holder of each
// release, while one of the others waits.
func TestTwoReleasesShareALock(t *testing.T) {
	dir := must.Get(programs.Releases()[0].Programs(t.Context()))(t)
	first, today := filepath.Join(dir, "podmaster"), podmasterOfToday(t)
	w := newWorld(t, today)
	table := newTable(t)
	names := []string{"freeze podmaster", "freeze podmaster and guard", "freeze the whole host", "cut podmaster from etcd",
		"freeze all of etcd for a moment", "freeze the etcd leader", "kill the etcd leader and podmaster", "clean stop"}
	for _, f := range named(t, names) {
		for release, bin := range map[string]string{"first": first, "today": today} {
			w.repeat(f.name+"/held by "+release, table.row(f.name+", held by "+release), func(r *row) {
				for i, h := range w.hosts {
					if h.proc != nil {
						h.kill()
					}
					h.bin, h.flags = today, quickTerms()
					if i == 0 && bin == first || i == 1 && bin == today {
						h.bin, h.flags = first, nil
					}
				}
				dead := lease.Boottime{}.Now()
				w.hosts[0].start(plain)
				w.awaitWorkAfter(dead)
				w.hosts[1].start(plain)
				w.hosts[2].start(plain)
				if bin == today {
					w.awaitQuickTerm()
				}
				w.allThere()
				w.happen(f, r)
			})
		}
	}
}
