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

func TestSilence(t *testing.T) {
	// y is an answer, n is none, and | begins another lease.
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
				h = h.after(token, net.HardwareAddr{2})
			default:
				h = h.after(token, nil)
			}
		}
		if got := h.silent() != 0; got != want {
			t.Errorf("%s: silent is %v", story, got)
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

func TestALeaseIsTakenEarlyOnlyOnBothSigns(t *testing.T) {
	for name, c := range map[string]struct {
		silent   int64
		renewals int
		order    int64
		want     time.Duration // when it is offered; 0: never
	}{
		"both":                 {silent: 7, want: overdueAfter},
		"renewals go on":       {silent: 7, renewals: 8, want: 8*renewEvery + overdueAfter},
		"the address answers":  {},
		"an earlier holder":    {silent: 6},
		"an order is unobeyed": {silent: 7, order: 9},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			l := &earlyLock{Lock: renewing{times: c.renewals}, me: "m2", silent: new(latest.Value[int64]), log: logging.Discard()}
			l.silent.Set(c.silent)
			began, got := time.Now(), time.Duration(0)
			for rec := range l.Watch(ctx, lease.Record{Token: 7, Order: c.order}) {
				if rec.Ended && rec.Next == "m2" && rec.Token == 7 && rec.Beat == int64(c.renewals) {
					got = time.Since(began)
				}
			}
			if got != c.want {
				t.Errorf("%s: offered after %v, want %v", name, got, c.want)
			}
		})
	}
}
