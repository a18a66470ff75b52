package backup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var prod = Owner{ID: "1a2b3c4d"}

// row returns one backup for each hour, the oldest first: revision 100+n at hour n.
func row(hours ...int) []Entry {
	var all []Entry
	for _, n := range hours {
		e, ok := ParseName(nameAt(n), sizeRemainder)
		if !ok {
			panic(nameAt(n))
		}
		all = append(all, e)
	}
	return all
}

func until(n int) []int {
	var all []int
	for i := range n {
		all = append(all, i)
	}
	return all
}

// left lists the hours of the remaining backups.
func left(k Keep, all []Entry, o Owner) string {
	var hours []string
	surplus := k.Surplus(all, o)
	for _, e := range all {
		if !slices.Contains(surplus, e) {
			hours = append(hours, e.Made.Sub(made).String())
		}
	}
	return strings.ReplaceAll(strings.Join(hours, " "), "h0m0s", "")
}

// The first backup is made at 23:15 on a Thursday, so hour 1 is the first on Friday.
func TestKeep(t *testing.T) {
	for _, c := range []struct {
		keep Keep
		all  []Entry
		want string
	}{
		{Keep{Last: 3}, row(until(6)...), "3 4 5"},
		{Keep{Last: 48}, row(until(3)...), "0s 1 2"},
		{Keep{}, row(until(3)...), "2"},
		{Keep{Last: 1, Hourly: 2}, row(until(6)...), "4 5"},
		{Keep{Last: 1, Daily: 3}, row(until(60)...), "24 48 59"},
		{Keep{Last: 1, Daily: 9}, row(until(60)...), "0s 24 48 59"},
		{Keep{Last: 2, Weekly: 2}, row(0, 24, 96, 97, 300, 301), "97 300 301"},
	} {
		if got := left(c.keep, c.all, prod); got != c.want {
			t.Errorf("%+v of %d leaves %s, want %s", c.keep, len(c.all), got, c.want)
		}
	}
}

func TestKeepNeverTheLastGoodOne(t *testing.T) {
	all := row(until(5)...)
	for i := 2; i < 5; i++ {
		all[i].Size, all[i].Whole = 4096, false // truncated
	}
	if got := left(Keep{Last: 1}, all, prod); got != "1 2 3 4" {
		t.Errorf("left are %s; the last good one is 1, and what is newer may tell why", got)
	}
	if got := left(Keep{Last: 1}, all, Owner{ID: prod.ID, Wanted: []string{nameAt(0)}}); got != "0s 1 2 3 4" {
		t.Errorf("left are %s; only the oldest is known to be good", got)
	}
}

// If the clock was a year ahead for a while, the backups from that time are not kept forever, and
// new ones are not removed at once.
func TestKeepUsesTheRevision(t *testing.T) {
	all := row(until(4)...)
	for i := range 2 {
		all[i].Made = all[i].Made.AddDate(1, 0, 0)
	}
	surplus := Keep{Last: 2}.Surplus(all, prod)
	if len(surplus) != 2 || slices.Contains(surplus, all[3]) || slices.Contains(surplus, all[2]) {
		t.Errorf("to go: %+v", surplus)
	}
}

// After a restore, older backups are treated like the new cluster's own, except for the newest
// one, but not while the old masters may still run.
func TestKeepAfterARestore(t *testing.T) {
	const week = 7 * 24
	before, after := row(until(5)...), row(10, 11, 4+week-1)
	for i := range before {
		before[i].ID = "ffffffff"
	}
	restored := Owner{ID: prod.ID, Earlier: []string{"eeeeeeee", "ffffffff"}}
	keep := Keep{Last: 2}
	all := slices.Concat(before, after)
	if got := left(keep, all, restored); got != "0s 1 2 3 4 11 171" {
		t.Errorf("not a week later %s are left", got)
	}
	all = slices.Concat(before, after, row(4+week))
	if got := left(keep, all, restored); got != "4 171 172" {
		t.Errorf("a week later %s are left", got)
	}
	if got := left(keep, all, prod); got != "0s 1 2 3 4 171 172" {
		t.Errorf("of a cluster that is no earlier one %s are left", got)
	}
	still := row(5+week, 6+week)
	for i := range still {
		still[i].ID = "ffffffff"
	}
	if got := left(keep, slices.Concat(all, still), restored); got != "0s 1 2 3 4 171 172 173 174" {
		t.Errorf("beside the old cluster, which still runs, %s are left", got)
	}
}

// For any set of backups and any settings, another cluster's backups and the newest good one
// stay, and pruning again removes nothing more.
func TestKeepAlways(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		k := Keep{rapid.IntRange(0, 5).Draw(t, "last"), rapid.IntRange(0, 5).Draw(t, "hourly"), rapid.IntRange(0, 5).Draw(t, "daily"), rapid.IntRange(0, 5).Draw(t, "weekly")}
		all := row(rapid.SliceOfNDistinct(rapid.IntRange(0, 900), 0, 40, rapid.ID[int]).Draw(t, "hours")...)
		var newest time.Time
		for i := range all {
			all[i].Whole = rapid.IntRange(0, 3).Draw(t, "whole") > 0
			if rapid.IntRange(0, 3).Draw(t, "foreign") == 0 {
				all[i].ID = "ffffffff"
			} else if all[i].Whole && all[i].Made.After(newest) {
				newest = all[i].Made
			}
		}
		surplus := k.Surplus(all, prod)
		for _, e := range surplus {
			if e.ID == "ffffffff" || e.Whole && e.Made.Equal(newest) {
				t.Fatalf("removes %+v", e)
			}
		}
		rest := slices.DeleteFunc(slices.Clone(all), func(e Entry) bool { return slices.Contains(surplus, e) })
		if again := k.Surplus(rest, prod); len(again) > 0 {
			t.Fatalf("pruned again it removes %+v", again)
		}
	})
}
