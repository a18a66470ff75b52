package vip

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lease"
)

// misheard returns a story that after gets wrong: y is an answer, n is none, and | begins another lease.
func misheard(after func(hearing, int64, net.HardwareAddr) hearing) string {
	for story, want := range map[string]bool{
		"ynnn": true, "ynn": false, "ynnynn": false, "ynnny": false,
		"nnnnnn": false, // ARP may be filtered
		"y|nnn":  false, "ynnn|n": false, "y|ynnn": true,
	} {
		h, token := hearing{}, int64(1)
		for _, c := range story {
			switch c {
			case '|':
				token++
			case 'y':
				h = after(h, token, net.HardwareAddr{2})
			default:
				h = after(h, token, nil)
			}
		}
		if (h.silent() != 0) != want {
			return story
		}
	}
	return ""
}

func TestSilenceMutants(t *testing.T) {
	if story := misheard(hearing.after); story != "" {
		t.Errorf("misheard: %s", story)
	}
	for name, change := range map[string]func(h *hearing, token int64){
		"one lost answer is silence":    func(h *hearing, _ int64) { h.missed = silentAfter },
		"a holder need not have spoken": func(h *hearing, _ int64) { h.heard = true },
		"all holders are the same one":  func(h *hearing, token int64) { h.token = token },
	} {
		mutant := func(h hearing, token int64, from net.HardwareAddr) hearing {
			change(&h, token)
			return h.after(token, from)
		}
		if misheard(mutant) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

// renewing is a lock whose holder renews for a while.
type renewing struct {
	lease.Lock
	times int
}

func (r renewing) Watch(ctx context.Context, rec lease.Record) <-chan lease.Record {
	out := make(chan lease.Record, r.times)
	go func() {
		defer close(out)
		for range r.times {
			time.Sleep(renewEvery)
			rec.Beat++
			out <- rec
		}
		<-ctx.Done()
	}()
	return out
}

// signs are what a candidate knows of the lease with token 7.
type signs struct {
	silent   int64 // the token whose address does not answer
	renewals int
	order    int64
}

// offeredAfter returns when the lease is offered to the candidate; 0: never.
func offeredAfter(t *testing.T, s signs) (after time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		l := &earlyLock{Lock: renewing{times: s.renewals}, me: "m2", silent: new(latest.Value[int64]), log: logging.Discard()}
		l.silent.Set(s.silent)
		began := time.Now()
		for rec := range l.Watch(ctx, lease.Record{Token: 7, Order: s.order}) {
			if rec.Ended && rec.Next == "m2" && rec.Token == 7 && rec.Beat == int64(s.renewals) {
				after = time.Since(began)
			}
		}
	})
	return after
}

func TestEarlyTakeMutants(t *testing.T) {
	broken := func(change func(*signs)) string {
		for name, c := range map[string]struct {
			signs
			want time.Duration
		}{
			"both signs":           {signs{silent: 7}, overdueAfter},
			"renewals go on":       {signs{silent: 7, renewals: 8}, 8*renewEvery + overdueAfter},
			"the address answers":  {},
			"an earlier holder":    {signs{silent: 6}, 0},
			"an order is unobeyed": {signs{silent: 7, order: 9}, 0},
		} {
			if change(&c.signs); offeredAfter(t, c.signs) != c.want {
				return name
			}
		}
		return ""
	}
	if name := broken(func(*signs) {}); name != "" {
		t.Errorf("wrong: %s", name)
	}
	for name, change := range map[string]func(*signs){
		"silence is enough":        func(s *signs) { s.renewals = 0 },
		"a late renewal is enough": func(s *signs) { s.silent = 7 },
		"a pause does not matter":  func(s *signs) { s.order = 0 },
	} {
		if broken(change) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}
