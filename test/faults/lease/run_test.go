//go:build faults

package lease

import "testing"

func TestFaults(t *testing.T) {
	w := newWorld(t, podmasterOfToday(t))
	for _, h := range w.hosts {
		h.start(plain)
	}
	table := newTable(t)
	for _, f := range faults() {
		w.repeat(f.name, table.row(f.name), func(r *row) { w.suffer(f, r) })
	}
}
