//go:build faults || lab

package lease

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/history"
	"github.com/hactl/hactl/test/history/linear"
	"github.com/hactl/hactl/test/testwait"
)

// lockHistory has the requests of every podmaster, guard and ExecStopPost= to the lock, with the
// answers. It shows whether the lock itself was correct, whatever the work did.
type lockHistory struct {
	files map[string]*linear.Tail // by candidate
	notes []history.Op            // changes of the keys by the test
	carry []history.Op            // earlier requests without an answer, which may still take effect
	ops   int                     // checked so far
}

// follow reads a candidate's file from now on. ahead is how far its clock is ahead.
func (h *lockHistory) follow(who, file string, ahead time.Duration) {
	h.files[who] = &linear.Tail{Name: file, Ahead: ahead}
}

// deleted calls f, which deletes the lock's keys, and records that.
func (h *lockHistory) deleted(f func()) {
	o := history.Op{Who: "test", Kind: history.Deleted, Call: lease.Boottime{}.Now(), Answer: history.OK}
	f()
	o.Return = lease.Boottime{}.Now()
	h.notes = append(h.notes, o)
}

// judge checks what was recorded since the last call. Requests without an answer are checked again,
// because they may take effect later.
func (h *lockHistory) judge(t *testing.T) {
	t.Helper()
	all := append(slices.Clone(h.carry), h.notes...)
	h.notes, h.carry = nil, nil
	var open []history.Op
	// After a minute, no request can still be in progress: each call has a deadline, and each
	// packet a limited lifetime.
	young := (lease.Boottime{}).Now() - time.Minute
	all = append(all, h.answered(t)...)
	for _, f := range h.files {
		for _, o := range f.Open() {
			if o.Call > young {
				open = append(open, o)
			}
		}
	}
	r, err := linear.Check(append(slices.Clone(all), open...))
	if err != nil {
		t.Error(err)
	}
	h.ops += r.Ops
	for _, e := range linear.Early(append(slices.Clone(all), open...), ttl) {
		t.Error(e)
	}
	for _, o := range all {
		late := o.Answer == history.Unknown && (o.Kind == history.Renew || o.Kind == history.Release)
		if late && o.Call > young {
			h.carry = append(h.carry, o)
		}
	}
	for _, o := range r.Unsettled {
		mine := func(other history.Op) bool { return other.Run == o.Run && other.N == o.N }
		if o.Call > young && !slices.ContainsFunc(open, mine) {
			h.carry = append(h.carry, o)
		}
	}
}

// answered returns the answers since the last call. It waits for at least one, because a fault may
// be over between two renewals.
func (h *lockHistory) answered(t *testing.T) (all []history.Op) {
	t.Helper()
	testwait.For(t, "something in the lock's history", 30*time.Second, func() error {
		for _, f := range h.files {
			ops, err := f.Next()
			if err != nil {
				return err
			}
			all = append(all, ops...)
		}
		if len(all) == 0 {
			return errors.New("nothing yet")
		}
		return nil
	})
	return all
}
