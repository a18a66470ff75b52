package lease

import (
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// A lease may become a short one 10 s after it began and after the last slow answer, but not
// within 25 hours after a short lease was nearly lost.
func TestQuickTermsAreAllowed(t *testing.T) {
	const ms, at = time.Millisecond, 10 * time.Minute // when the answer arrives
	for name, c := range map[string]struct {
		began, took time.Duration
		quick       bool
		want        time.Duration
	}{
		"a new term, a quick answer":          {began: at - 4*time.Second, took: 150 * ms, want: at + 6*time.Second},
		"an old term, a slow answer":          {took: 151 * ms, want: at + 10*time.Second},
		"a very slow answer in a normal term": {took: 2000 * ms, want: at + 10*time.Second},
		"a slow answer in a quick term":       {took: 600 * ms, quick: true, want: at + 10*time.Second},
		"a quick term that was nearly lost":   {took: 601 * ms, quick: true, want: at + 25*time.Hour},
	} {
		q := shortLeases{after: quickAfter, pause: quickPause}
		q.answered(c.took, at, Config{QuickTTL: 1500 * ms}.withDefaults(), c.quick)
		if q.allowed(c.began, c.want-1) || !q.allowed(c.began, c.want) {
			t.Errorf("%s: not allowed from %v on", name, c.want)
		}
	}
}

// An answered renewal extends the lease by no more than the latest announcement that the others may
// have seen after it.
func TestValidFor(t *testing.T) {
	cfg := Config{TTL: 3 * time.Second, QuickTTL: 1300 * time.Millisecond}
	for name, c := range map[string]struct {
		quick           bool
		sent, lastQuick time.Duration
		want            time.Duration
	}{
		"a normal term":                     {sent: 2, want: cfg.TTL},
		"a quick term":                      {quick: true, sent: 3, lastQuick: 2, want: cfg.QuickTTL},
		"the full TTL again":                {sent: 3, lastQuick: 2, want: cfg.TTL},
		"the last quick renewal after that": {sent: 2, lastQuick: 2, want: cfg.QuickTTL},
		"a renewal from before that one":    {sent: 1, lastQuick: 2, want: cfg.QuickTTL},
	} {
		if got := validFor(cfg, c.quick, c.sent, c.lastQuick); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestForgets(t *testing.T) {
	old := Record{Rev: 10, Token: 5, Beat: 9, Epoch: 3, Store: 7}
	for name, c := range map[string]struct {
		edit func(*Record)
		want bool
	}{
		"the same":                       {func(*Record) {}, false},
		"a later one":                    {func(r *Record) { r.Rev, r.Token, r.Epoch = 11, 11, 4 }, false},
		"an earlier revision":            {func(r *Record) { r.Rev-- }, true},
		"an earlier token":               {func(r *Record) { r.Rev, r.Token = 1000, 4 }, true},
		"a later renewal":                {func(r *Record) { r.Rev, r.Beat = 11, 11 }, false},
		"an earlier renewal":             {func(r *Record) { r.Rev, r.Beat = 1000, 8 }, true},
		"an earlier leader of the store": {func(r *Record) { r.Rev, r.Epoch = 1000, 2 }, true},
		"another store":                  {func(r *Record) { r.Rev, r.Store = 1000, 8 }, true},
	} {
		rec := old
		c.edit(&rec)
		if got := rec.Forgets(old); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// A renewal that arrives after a later one does not shorten the lease.
func TestTheDeadlineNeverMovesBack(t *testing.T) {
	term := newTerm(1, Boottime{}, 10*time.Second)
	term.extend(12 * time.Second)
	term.extend(11 * time.Second)
	if got, _ := term.Deadline(); got != 12*time.Second {
		t.Errorf("got %v, want 12s", got)
	}
}

// An answer that arrives after the lease was lost does not extend it: suspended work would
// continue.
func TestALostTermIsNotExtended(t *testing.T) {
	for _, lost := range []bool{false, true} {
		e := must.Get(New(Config{Holder: "m1", Lock: struct{ Lock }{}}))(t)
		now := e.cfg.Clock.Now()
		h := &holder{e: e, term: newTerm(1, e.cfg.Clock, now), lost: lost}
		h.answered(answer{sent: now, validFrom: now})
		if until, _ := h.term.Deadline(); (until == now) != lost {
			t.Errorf("lost %v: extended by %v", lost, until-now)
		}
	}
}
