package drill

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// The failure is ended whenever the user interrupts the command; before it has begun, there is none to end.
func TestInterrupted(t *testing.T) {
	for after, want := range map[time.Duration]string{
		quiet / 2:                       "work, rest",
		quiet + time.Second:             "work, harm, heal, rest",
		quiet + 5*time.Second + look/2:  "work, harm, heal, look, rest",
		quiet + 5*time.Second + 4*look:  "work, harm, heal, look, look, look, rest",
		quiet + 5*time.Second + 40*look: "work, harm, heal, look, look, look, rest",
	} {
		synctest.Test(t, func(t *testing.T) {
			u := &recorded{}
			looks := 0
			ctx, cancel := context.WithTimeout(t.Context(), after)
			defer cancel()
			r := &Report{}
			err := Run{
				Work: func(ctx context.Context) []ClientResult {
					_ = u.did("work")
					<-ctx.Done()
					_ = u.did("rest")
					return []ClientResult{{Client: "writer"}}
				},
				Check: func(context.Context) error { return nil },
				Harm:  func(context.Context) error { return u.did("harm") },
				Heal:  func(ctx context.Context) error { return errors.Join(ctx.Err(), u.did("heal")) },
				Well:  func(context.Context) bool { looks++; _ = u.did("look"); return looks == 3 },
				Lasts: 5 * time.Second, Within: time.Minute,
			}.Do(ctx, r)
			if got := u.told(); got != want || len(r.Clients) != 1 {
				t.Errorf("after %v: %s, want %s; %+v", after, got, want, r)
			}
			if done := looks == 3; done != (err == nil) || done != !r.Well.IsZero() {
				t.Errorf("after %v: %v, well at %v", after, err, r.Well)
			}
		})
	}
}

// The state of the cluster counts at the moment of the failure, not when the user was asked.
func TestSickAfterAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sick := errors.New("sick")
		never := func(context.Context) error { t.Error("something was done"); return nil }
		r := &Report{}
		err := Run{
			Work:  func(ctx context.Context) []ClientResult { <-ctx.Done(); return nil },
			Check: func(context.Context) error { return sick },
			Harm:  never, Heal: never,
		}.Do(t.Context(), r)
		if !errors.Is(err, sick) || !r.Harmed.IsZero() {
			t.Errorf("%v; harmed at %v", err, r.Harmed)
		}
	})
}

func TestWhatAGapWasFor(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	ms := func(n int) time.Time { return at.Add(time.Duration(n) * time.Millisecond) }
	is := func(n int, action, reason string) event.Event {
		return event.Event{Time: ms(n), Action: action, Reason: reason}
	}
	for _, k := range []struct {
		events []event.Event
		want   string
	}{
		{nil, "unknown 1.00 s"},
		{[]event.Event{is(20, "ended", "")}, "detect 0.02 s, route 0.98 s"},
		{[]event.Event{is(20, "ended", ""), is(100, "leads", "elected"), is(900, "active", "")}, "detect 0.02 s, decide 0.08 s, route 0.90 s"},
		{[]event.Event{is(20, "ended", ""), is(100, "leads", "elected"), is(600, "holds", "elected")}, "detect 0.02 s, decide 0.58 s, start 0.40 s"},
		{[]event.Event{is(20, "ended", ""), is(700, "active", "serves")}, "detect 0.02 s, start 0.68 s, route 0.30 s"},
		{[]event.Event{is(600, "holds", "elected"), is(700, "ended", "")}, "start 0.40 s, unknown 0.60 s"},
		{[]event.Event{is(-5, "ended", ""), is(600, "leads", "as found"), is(1200, "active", "")}, "unknown 1.00 s"},
	} {
		r := Report{Harmed: at, ended: ms(2000), Events: k.events, Clients: []ClientResult{{Good: []time.Time{ms(-300), ms(-10), ms(1000), ms(1500), ms(1990)}, every: beat}}}
		r.Measure()
		if c := r.Clients[0]; c.Gap != 1 || c.Split.String() != k.want {
			t.Errorf("%v: %v, %s, want %s", k.events, c.Gap, c.Split, k.want)
		}
	}
	r := Report{Harmed: at, ended: ms(900), Clients: []ClientResult{{Good: []time.Time{ms(100)}, every: time.Second}, {Good: nil, every: beat}}}
	r.Measure()
	if c := r.Clients; c[0].Gap != 0.8 || c[0].Split != (Split{}) || c[1].Gap != 0.9 || c[1].Split.Unknown != 0.9 {
		t.Errorf("one that ends with the clients, a rhythm, and nothing at all: %+v", c)
	}
}

func TestTheSameSeedDrawsTheSame(t *testing.T) {
	draw := func(seed uint64) (all []string) {
		d := NewDraw(seed)
		for range len(Faults()) {
			f, on, lasts, err := d.Next(healthy(), "m1")
			must.Do(t, err)
			all = append(all, f.Name+" "+on+" "+lasts.String())
		}
		return all
	}
	one := draw(7)
	if !slices.Equal(one, draw(7)) || slices.Equal(one, draw(8)) {
		t.Errorf("not the seed chooses: %v", one)
	}
	for _, f := range Faults() {
		if !slices.ContainsFunc(one, func(s string) bool { return strings.HasPrefix(s, f.Name+" ") }) {
			t.Errorf("%s never comes", f.Name)
		}
	}
	programs := map[string]bool{}
	d := NewDraw(7)
	for range 10 * len(Faults()) {
		f, _, _, err := d.Next(healthy(), "")
		must.Do(t, err)
		if f.Name == "kill-program" {
			programs[f.What] = true
		}
	}
	if len(programs) != 2 {
		t.Errorf("two singletons, and killed were only: %v", programs)
	}
	sick := healthy()
	sick.APIServers = sick.APIServers[:2]
	if _, _, _, err := NewDraw(7).Next(sick, ""); err == nil {
		t.Error("two masters are harmed")
	}
}

// There is something to report if a failure may have happened, above all if it could not be repaired.
func TestWhenThereWasAFailure(t *testing.T) {
	no := errors.New("no")
	for _, k := range []struct {
		harm, heal error
		harmed     bool
	}{{nil, nil, true}, {no, nil, false}, {nil, no, true}, {no, no, true}, {context.DeadlineExceeded, nil, true}} {
		synctest.Test(t, func(t *testing.T) {
			r := &Report{}
			err := Run{
				Work:  func(ctx context.Context) []ClientResult { <-ctx.Done(); return nil },
				Check: func(context.Context) error { return nil },
				Harm:  func(context.Context) error { return k.harm },
				Heal:  func(context.Context) error { return k.heal },
				Well:  func(context.Context) bool { return true }, Within: time.Minute,
			}.Do(t.Context(), r)
			if r.Harmed.IsZero() == k.harmed || (err == nil) != (k.harm == nil && k.heal == nil) {
				t.Errorf("%+v: %v, harmed at %v", k, err, r.Harmed)
			}
		})
	}
}

// Another failure may follow one that clients noticed for too long, but nothing worse.
func TestWhatIsSound(t *testing.T) {
	told := func(action, result string) []event.Event {
		return []event.Event{{Master: "m2", Source: eventSource, Reason: "cut-power", Action: action, Result: result}}
	}
	for want, k := range map[string]struct {
		change        func(*Report)
		sound, passed bool
	}{
		"healthy again":                  {func(r *Report) { r.Events = told("cut-power", resultOK) }, true, true},
		"after the failure":              {func(r *Report) { r.Events = told(healAction, "the agent starts") }, true, true},
		"a client waited":                {func(r *Report) { r.MaxGap, r.Clients = 1, []ClientResult{{Gap: 2}} }, true, false},
		"writes are lost":                {func(r *Report) { r.Writes.Wrong = "lost" }, false, false},
		"did not become healthy":         {func(r *Report) { r.Well = time.Time{} }, false, false},
		"failed: interrupted":            {func(r *Report) { r.Error = "interrupted" }, false, false},
		"m2 could not cause the failure": {func(r *Report) { r.Events = told("cut-power", "no systemctl") }, false, false},
	} {
		r := &Report{Drill: "cut-power", Well: time.Now()}
		k.change(r)
		if r.Judge(); r.Sound() != k.sound || r.Passed != k.passed || !strings.Contains(r.Verdict(), want) {
			t.Errorf("%s: sound %v, passed %v, %s", want, r.Sound(), r.Passed, r.Verdict())
		}
	}
}
