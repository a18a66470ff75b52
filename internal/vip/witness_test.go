package vip

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lease"
)

// hear plays a story, and returns what was heard and the rounds that had a question. In the story, y is a
// round with answers, n one without, and a one in which only a question is answered. In an A or N, the
// lease is also renewed. | begins another lease.
func hear(story string, after func(observations, round) observations) (h observations, questions []int) {
	r := round{token: 1}
	for i, c := range story {
		switch c {
		case '|':
			r.token++
			continue
		case 'A', 'N':
			r.beat++
		}
		if r.asked = h.asks(); r.asked {
			questions = append(questions, i)
		}
		r.pinged, r.claimed = c == 'y', r.asked && c != 'n' && c != 'N'
		h = after(h, r)
	}
	return h, questions
}

// misheard returns a story that after gets wrong.
func misheard(after func(observations, round) observations) string {
	for story, want := range map[string]bool{
		"ynnn": true, "ynn": false, "ynnynn": false, "ynnny": false,
		"nnnnnn": false, // pings may be filtered
		"y|nnn":  false, "ynnn|n": false, "y|ynnn": true,
		"yaaaaaa":                              false, // a firewall parts the masters, but the holder is still on the link
		"yaaa" + strings.Repeat("n", askEvery): true,
		"y" + strings.Repeat("n", 20) + "Nn":   true,  // the last renewal has waited for an election
		"y" + strings.Repeat("n", 20) + "Aa":   false, // one answer to a question was lost
		"ynnyynnn":                             false, // a question may not follow so soon
	} {
		if h, _ := hear(story, after); (h.silent() != 0) != want {
			return story
		}
	}
	return ""
}

func TestSilenceMutants(t *testing.T) {
	if story := misheard(observations.after); story != "" {
		t.Errorf("misheard: %s", story)
	}
	for name, change := range map[string]func(h *observations, r *round){
		"one lost answer is silence":    func(h *observations, r *round) { h.missed, r.asked = silentAfter, true },
		"a holder need not have spoken": func(h *observations, _ *round) { h.heard = true },
		"all holders are the same one":  func(h *observations, r *round) { h.token = r.token },
		"unanswered pings are enough":   func(_ *observations, r *round) { r.claimed = false },
	} {
		mutant := func(h observations, r round) observations {
			change(&h, &r)
			return h.after(r)
		}
		if misheard(mutant) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

func TestQuestionsAreRare(t *testing.T) {
	for story, want := range map[string]int{
		strings.Repeat("y", 100): 0, strings.Repeat("yn", 100): 0, strings.Repeat("A", 100): 0,
		"y" + strings.Repeat("n", 100): 1, "y" + strings.Repeat("A", 100): 1,
	} {
		if _, questions := hear(story, observations.after); len(questions) != want {
			t.Errorf("%s: questions in the rounds %v, want %d", story, questions, want)
		}
	}
	random, story := rand.New(rand.NewPCG(1, 2)), make([]byte, 100_000)
	for i := range story {
		story[i] = "ynnaaA"[random.IntN(6)]
	}
	_, questions := hear(string(story), observations.after)
	if len(questions) < 100 {
		t.Fatalf("only %d questions", len(questions))
	}
	for i, at := range questions[1:] {
		if pause := time.Duration(at-questions[i]) * pingEvery; pause < time.Second {
			t.Fatalf("%v between two questions: %s", pause, story[questions[i]:at])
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
