package lease

import (
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	const ttl = 3 * time.Second
	me := self{id: "me", name: "m1", maxSkew: 0.01, yieldFor: ttl}
	other := Record{Rev: 10, Token: 5, Beat: 9, Claim: Claim{ID: "other", Holder: "m2", TTL: ttl}}
	edit := func(r Record, f func(*Record)) Record { f(&r); return r }
	ended := edit(other, func(r *Record) { r.Ended = true })
	for name, tc := range map[string]struct {
		rec  Record
		at   time.Duration // when the record was seen; the decision is made at 10 s
		me   func(*self)
		left time.Duration // what Config.Delay returned; 0: it was not called
		take bool
		ask  bool
		when time.Duration // to decide again
	}{
		"never taken":                        {rec: Record{Rev: 1}, at: 10 * time.Second, ask: true},
		"held":                               {rec: other, at: 9 * time.Second, when: 9*time.Second + 3030*time.Millisecond},
		"held, just expired":                 {rec: other, at: 10*time.Second - 3030*time.Millisecond, ask: true},
		"held, expired but for skew":         {rec: other, at: 7 * time.Second, when: 10030 * time.Millisecond},
		"held with a lock delay":             {rec: edit(other, func(r *Record) { r.LockDelay = time.Second }), at: 9 * time.Second, when: 9*time.Second + 4030*time.Millisecond},
		"held in a quick term":               {rec: edit(other, func(r *Record) { r.ValidFor = time.Second }), at: 9500 * time.Millisecond, when: 10510 * time.Millisecond},
		"held, announcing more than the TTL": {rec: edit(other, func(r *Record) { r.ValidFor = time.Minute }), at: 9 * time.Second, when: 9*time.Second + 3030*time.Millisecond},
		"a claim of our own":                 {rec: edit(other, func(r *Record) { r.ID = "me" }), at: 10 * time.Second, take: true},
		"ended":                              {rec: ended, at: 10 * time.Second, ask: true},
		"ended for us":                       {rec: edit(ended, func(r *Record) { r.Next = "m1" }), at: 10 * time.Second, take: true},
		"ended for another":                  {rec: edit(ended, func(r *Record) { r.Next = "m3" }), at: 9 * time.Second, when: 12 * time.Second},
		"ended for another, long ago":        {rec: edit(ended, func(r *Record) { r.Next = "m3" }), at: 7 * time.Second, ask: true},
		"paused":                             {rec: edit(ended, func(r *Record) { r.Paused = true }), at: 1 * time.Second},
		"paused, though expired":             {rec: edit(other, func(r *Record) { r.Paused = true }), at: 1 * time.Second},
		"ordered to us":                      {rec: edit(ended, func(r *Record) { r.MoveTo, r.Order = "m1", 10 }), at: 10 * time.Second, take: true},
		"ordered to another":                 {rec: edit(ended, func(r *Record) { r.MoveTo, r.Order = "m3", 10 }), at: 9 * time.Second, when: 12 * time.Second},
		"we handed over":                     {rec: ended, at: 9 * time.Second, me: func(m *self) { m.yieldUntil = 11 * time.Second }, when: 11 * time.Second},
		"ordered to us, who handed over":     {rec: edit(ended, func(r *Record) { r.MoveTo, r.Order = "m1", 10 }), at: 9 * time.Second, me: func(m *self) { m.yieldUntil = 11 * time.Second }, take: true},
		"ordered to us, ended for another":   {rec: edit(ended, func(r *Record) { r.MoveTo, r.Order, r.Next = "m1", 10, "m3" }), at: 9 * time.Second, take: true},
		"ended for us, ordered to another":   {rec: edit(ended, func(r *Record) { r.MoveTo, r.Order, r.Next = "m3", 10, "m1" }), at: 9 * time.Second, when: 12 * time.Second},
		"delayed":                            {rec: ended, at: 10 * time.Second, left: 11 * time.Second, when: 11 * time.Second},
		"delayed long enough":                {rec: ended, at: 9 * time.Second, left: 10 * time.Second, take: true},
		"expired, and delayed":               {rec: other, at: 5 * time.Second, left: 11 * time.Second, when: 11 * time.Second},
		"held, the delay is over":            {rec: other, at: 9 * time.Second, left: 10 * time.Second, when: 9*time.Second + 3030*time.Millisecond},
		"ended for us, despite a delay":      {rec: edit(ended, func(r *Record) { r.Next = "m1" }), at: 10 * time.Second, left: 11 * time.Second, take: true},
		"ordered to us, despite a delay":     {rec: edit(ended, func(r *Record) { r.MoveTo, r.Order = "m1", 10 }), at: 10 * time.Second, left: 11 * time.Second, take: true},
	} {
		t.Run(name, func(t *testing.T) {
			who := me
			if tc.me != nil {
				tc.me(&who)
			}
			s := observation{}.observe(tc.rec, tc.at)
			if tc.left != 0 {
				s = s.delayedUntil(tc.left)
			}
			if got, want := decide(s, who, 10*time.Second), (action{tc.take, tc.ask, tc.when}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

func TestObserve(t *testing.T) {
	held := Record{Rev: 10, Token: 5, Beat: 9, Claim: Claim{ID: "other", TTL: 3 * time.Second}}
	me := self{id: "me", name: "m1", maxSkew: 0.01}
	s := observation{}.observe(held, time.Second)
	step := func(rec Record, now time.Duration, want action) {
		t.Helper()
		s = s.observe(rec, now)
		if got := decide(s, me, now); got != want {
			t.Fatalf("at %v: got %+v, want %+v", now, got, want)
		}
	}
	same := held
	same.Rev = 11
	step(same, 2*time.Second, action{at: 4030 * time.Millisecond}) // no sign of life from the holder
	beat := same
	beat.Rev, beat.Beat = 12, 12
	step(beat, 3*time.Second, action{at: 6030 * time.Millisecond})
	step(held, 4*time.Second, action{at: 7030 * time.Millisecond})            // a backup was restored: a full TTL from here
	step(Record{Rev: 13}, 5*time.Second, action{at: 8030 * time.Millisecond}) // deleted: a full TTL from here
	step(Record{Rev: 14}, 6*time.Second, action{at: 8030 * time.Millisecond})
	step(Record{Rev: 14}, 9*time.Second, action{askDelay: true})
	next := held
	next.Rev, next.Token, next.Beat = 15, 15, 15
	step(next, 9*time.Second, action{at: 12030 * time.Millisecond})
	ended := next
	ended.Rev, ended.Token, ended.Ended = 16, 16, true
	step(ended, 10*time.Second, action{askDelay: true})
	// An order counts from when it was first seen, however long the lock was free before.
	moved := ended
	moved.Rev, moved.Order, moved.MoveTo = 17, 17, "m3"
	me.yieldFor = 3 * time.Second
	step(moved, 60*time.Second, action{at: 63 * time.Second})
	ended.Rev, me.yieldFor = 18, 0
	step(ended, 61*time.Second, action{askDelay: true})
	step(Record{Rev: 19}, 71*time.Second, action{at: 74030 * time.Millisecond})
}

// After a restore the last renewal that was seen says nothing about later leases, which may have
// had the full TTL, either of the last holder or of this candidate's configuration.
func TestForgottenTermsHaveTheirWholeTTL(t *testing.T) {
	for _, ttl := range []struct{ seen, own time.Duration }{{10 * time.Second, 3 * time.Second}, {3 * time.Second, 10 * time.Second}} {
		old := Record{Rev: 10, Token: 5, Beat: 9, ValidFor: time.Second, Claim: Claim{ID: "other", TTL: ttl.seen}}
		s := observation{}.observe(old, time.Second).observe(Record{Rev: 3}, 2*time.Second)
		me := self{id: "me", name: "m1", own: Claim{TTL: ttl.own}, maxSkew: 0.01}
		if got, want := decide(s, me, 2*time.Second), (action{at: 12100 * time.Millisecond}); got != want {
			t.Errorf("%+v: got %+v, want %+v", ttl, got, want)
		}
	}
}

// A master that was alone has a long TTL. A second one joins, holds the lock for a while, and is cut
// off. The first takes the lock back, and then the store forgets that.
func TestAForgottenLeaseMayHaveTheLongestTTLSeen(t *testing.T) {
	me := self{id: "me", name: "m2", own: Claim{TTL: 3 * time.Second}, maxSkew: 0.01}
	const lostAt, firstWorksUntil = 20 * time.Second, 35 * time.Second
	overlaps := func(e *Elector) bool {
		s := observation{}
		s = e.rules.observe(s, Record{Rev: 10, Token: 5, Beat: 9, Claim: Claim{ID: "first", TTL: 15 * time.Second}}, time.Second)
		s = e.rules.observe(s, Record{Rev: 20, Token: 15, Beat: 19, Claim: Claim{ID: "me", TTL: me.own.TTL}}, 2*time.Second)
		s = e.rules.observe(s, Record{Rev: 3}, lostAt)
		return decide(s, me, firstWorksUntil).at == 0
	}
	e := &Elector{rules: rules{observe: observation.observe}}
	if overlaps(e) {
		t.Error("the lock is taken while the first master may work")
	}
	seeing(func(_ observation, s *observation) { s.longest = s.rec.TTL })(e)
	if !overlaps(e) {
		t.Error("the mutant that remembers only the last TTL is not caught")
	}
}

// Config.Delay is called once each time the lock becomes available, not at each read.
func TestLeftToOthersOnce(t *testing.T) {
	me := self{id: "me", name: "m1", maxSkew: 0.01}
	ended := Record{Rev: 10, Token: 5, Beat: 9, Ended: true, Claim: Claim{ID: "other", TTL: time.Second}}
	s := observation{}.observe(ended, time.Second).delayedUntil(2 * time.Second)
	for what, tc := range map[string]struct {
		edit func(*Record)
		ask  bool
	}{
		"read again":         {edit: func(*Record) {}},
		"taken and released": {edit: func(r *Record) { r.Token, r.Beat = 11, 11 }, ask: true},
		"resumed":            {edit: func(r *Record) { r.Order = 11 }, ask: true},
		"taken":              {edit: func(r *Record) { r.Token, r.Beat, r.Ended = 11, 11, false }, ask: true},
		"deleted":            {edit: func(r *Record) { *r = Record{} }, ask: true},
	} {
		rec := ended
		tc.edit(&rec)
		rec.Rev = 11
		const later = 5 * time.Second // by then the new lease has expired, too
		if got, want := decide(s.observe(rec, 2*time.Second), me, later), (action{take: !tc.ask, askDelay: tc.ask}); got != want {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
}
