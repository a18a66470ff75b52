package etcdlock

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// Nothing is deleted if any of the keys has changed, and other singletons' keys never are.
func TestRemoveOnlyWhatWasSeen(t *testing.T) {
	cluster := etcdtest.Shared(t)
	c := dial(t, cluster)
	neighbour, _ := take(t, c, "after-nothing2", "m1")
	for name, change := range map[string]func(l *Lock, h lease.Held) error{
		"nothing": nil,
		"renewal": func(_ *Lock, h lease.Held) error { return h.Renewal(0)(t.Context()) },
		"end":     func(_ *Lock, h lease.Held) error { return h.Release(t.Context(), lease.Release{}) },
		"order":   func(l *Lock, _ lease.Held) error { return l.Pause(t.Context(), "test") },
		"candidate": func(l *Lock, _ lease.Held) error {
			_, err := l.Register(t.Context(), Candidate{Name: "m2", ID: "2"}, nil)
			return err
		},
	} {
		l, h := take(t, c, "after-"+name, "m1")
		seen := read(t, l)
		if change != nil {
			must.Do(t, change(l, h))
		}
		err := l.Remove(t.Context(), seen)
		now := read(t, l)
		if gone := now.Token == 0 && now.Beat == 0; (err == nil) != (change == nil) || gone != (err == nil) || err != nil && !errors.Is(err, ErrInUse) {
			t.Errorf("after a change, %s: %v, the record is %+v", name, err, now)
		}
	}
	if rec, err := neighbour.Read(t.Context()); err != nil || rec.Holder != "m1" {
		t.Errorf("the neighbour's record: %+v, %v", rec, err)
	}
}
