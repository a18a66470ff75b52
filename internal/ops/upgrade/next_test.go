package upgrade

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/test/must"
)

const (
	old, young = "v1.35.4", "v1.36.1"
	canary     = 5 * time.Minute
	saturday   = Window("Sat 02:00-05:00")
)

// friday is a day before the window opens.
var friday = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

func begun(t *testing.T, from, to string, masters ...string) Record {
	t.Helper()
	r := must.Get(New(from, to, masters))(t)
	r.Began, r.Canary = friday, In(canary)
	return r
}

func inWords(steps []Doing) string {
	var words []string
	for _, s := range steps {
		words = append(words, s.Master+" "+string(s.Part))
	}
	return strings.Join(words, ", ")
}

func TestOrder(t *testing.T) {
	up := begun(t, old, young, "m2", "m1")
	if got := inWords(up.Steps()); got != "m2 programs, m1 programs, m2 kube-apiserver, m1 kube-apiserver, m2 controllers, m1 controllers" {
		t.Errorf("up: %s", got)
	}
	down := begun(t, young, old, "m2", "m1")
	if got := inWords(down.Steps()); got != "m2 programs, m1 programs, m2 controllers, m1 controllers, m2 kube-apiserver, m1 kube-apiserver" {
		t.Errorf("down: %s", got)
	}
	if same := begun(t, old, old, "m1"); len(same.Steps()) > 0 || Decide(same, friday).Do != Nothing {
		t.Errorf("to what runs: %+v", same.Steps())
	}
	// On the way back from the middle, only those masters change that had changed.
	half := begun(t, old, young, "m1", "m2", "m3")
	for range 4 { // all binaries, one API server
		must.Get(half.Begin(Decide(half, friday).Master, friday))(t)
		half.Finish(friday)
	}
	back, err := half.Rollback("somebody", friday)
	if got := inWords(back.Steps()); err != nil || got != "m1 programs, m1 kube-apiserver" || !back.IsRollback || !back.UnderWay() {
		t.Errorf("back from the middle: %s, %v, %+v", got, err, back)
	}
	unchanged := begun(t, old, young, "m1")
	if back, err := unchanged.Rollback("somebody", friday); err != nil || back.UnderWay() {
		t.Errorf("back from the beginning: %v, %+v", err, back)
	}
	must.Get(half.Begin("m2", friday.Add(canary)))(t)
	if _, err := half.Rollback("somebody", friday); !errors.Is(err, ErrPartInProgress) {
		t.Errorf("back while m2 is at work: %v", err)
	}
	// If a part failed, and its way back, too, that master changes again in both directions.
	ill := half
	ill.Masters = slices.Clone(half.Masters)
	ill.Fail("it does not start", "nor does the old one", friday)
	if got := inWords(ill.Steps()); !strings.HasPrefix(got, "m2 kube-apiserver, ") {
		t.Errorf("on from a failure: %s", got)
	}
	if back, err = ill.Rollback("somebody", friday); err != nil || inWords(back.Steps()) != "m2 programs, m1 programs, m2 kube-apiserver, m1 kube-apiserver" {
		t.Errorf("back from a failure: %s, %v", inWords(back.Steps()), err)
	}
	// m2 is lost, and was removed from the cluster.
	half.Resume([]string{"m1", "m3"}, friday)
	if got := inWords(half.Steps()); half.Doing != nil || got != "m3 kube-apiserver, m1 controllers, m3 controllers" {
		t.Errorf("without m2: %s, %+v", got, half.Doing)
	}
}

func TestOnlyWhoseTurnItIs(t *testing.T) {
	r := begun(t, old, young, "m1", "m2")
	if _, err := r.Begin("m2", friday); !errors.Is(err, ErrNotNext) || r.Doing != nil {
		t.Errorf("m2 began before m1: %v", err)
	}
	for range 2 { // the second time it goes on after a cut
		if part, err := r.Begin("m1", friday); err != nil || part != Programs {
			t.Errorf("m1: %s, %v", part, err)
		}
	}
	if _, err := r.Begin("m2", friday); !errors.Is(err, ErrNotNext) {
		t.Errorf("m2 began beside m1: %v", err)
	}
}

// story simulates an upgrade with interruptions, pauses and failures, and returns the rules that
// it broke. mistake changes the record before each decision.
func story(r Record, mistake func(*Record), dice *rand.Rand) (broken []string) {
	rule := func(ok bool, format string, args ...any) {
		if !ok {
			broken = append(broken, fmt.Sprintf(format, args...))
		}
	}
	now, changed := friday, map[string]time.Time{}
	for range 2000 {
		seen := r
		mistake(&seen)
		n := Decide(seen, now)
		switch n.Do {
		case Nothing:
			for _, master := range r.Masters {
				rule(master.APIServer == r.To && master.Controllers == r.To, "%s is forgotten", master.Name)
			}
			return broken
		case Wait:
			if !n.Until.After(now) {
				return append(broken, "it waits for the past")
			}
			now = n.Until
			continue
		case Stop: // a user continues it
			rule(r.Doing == nil, "it stops while a master is half done")
			r.Failed, r.Paused = nil, nil
			continue
		}
		rule(r.Failed == nil, "work after a failure")
		fresh := r.Doing == nil
		rule(fresh || *r.Doing == (Doing{n.Master, n.Part, r.Doing.Since}), "%s begins while %+v is half done", n.Master, r.Doing)
		if fresh {
			rule(r.Paused == nil, "a new part in a pause")
			r.Doing = &Doing{n.Master, n.Part, now}
		}
		if n.Part != Programs {
			rule(!fresh || r.Window.Opens(now).Equal(now), "outside the window")
			for _, master := range r.Masters {
				rule(master.Ready == r.To, "%s changes before %s has the programs", n.Master, master.Name)
			}
			if len(changed) == 1 && fresh {
				for first, at := range changed {
					rule(first == n.Master || now.Sub(at) >= r.Canary.Duration(), "the canary %s had no time", first)
				}
			}
		}
		// While a part is in progress, its old or its new program may run.
		for _, version := range []string{r.From, r.To} {
			mid := r
			mid.Masters = slices.Clone(r.Masters)
			mid.set(n.Master, n.Part, version, now)
			for _, a := range mid.Masters {
				for _, b := range mid.Masters {
					rule(semver.Compare(a.Controllers, b.APIServer) <= 0, "controllers %s of %s beside the API server %s of %s", a.Controllers, a.Name, b.APIServer, b.Name)
				}
			}
		}
		now = now.Add(time.Duration(dice.IntN(60)) * time.Second)
		if dice.IntN(4) == 0 {
			r.Paused = &Pause{By: "somebody", At: now}
		}
		switch dice.IntN(6) {
		case 0: // interrupted: it continues with the same part
		case 1:
			r.Fail("it does not start", "", now)
		default:
			r.Finish(now)
			if n.Part != Programs {
				changed[n.Master] = now
			}
		}
	}
	return append(broken, "it never ends")
}

func stories(t *testing.T, mistake func(*Record)) []string {
	var broken []string
	for seed := range uint64(200) {
		dice := rand.New(rand.NewPCG(seed, 1))
		masters := []string{"m1", "m2", "m3", "m4", "m5"}[:1+2*dice.IntN(3)]
		from, to := old, young
		if dice.IntN(2) == 0 {
			from, to = to, from
		}
		r := begun(t, from, to, masters...)
		if dice.IntN(2) == 0 {
			r.Window = saturday
		}
		for _, b := range story(r, mistake, dice) {
			broken = append(broken, fmt.Sprintf("seed %d: %s", seed, b))
		}
	}
	return broken
}

func TestRules(t *testing.T) {
	if broken := stories(t, func(*Record) {}); len(broken) > 0 {
		t.Errorf("%d, the first: %s", len(broken), broken[0])
	}
}

// Each of mistakes breaks one rule by changing the record.
var mistakes = map[string]func(*Record){
	"one master after the other gets all parts": func(r *Record) {
		r.Masters = slices.DeleteFunc(slices.Clone(r.Masters), func(m Master) bool {
			return !slices.ContainsFunc(r.parts(), func(p Part) bool { return !r.done(m, p) })
		})
		r.Masters = r.Masters[:min(1, len(r.Masters))]
	},
	"the way down is as the way up":       func(r *Record) { r.From = r.To },
	"nobody waits for the first one":      func(r *Record) { r.Canary = In(0) },
	"a failure stops nothing":             func(r *Record) { r.Failed = nil },
	"what is under way is left half done": func(r *Record) { r.Doing = nil },
	"a pause stops nothing":               func(r *Record) { r.Paused = nil },
	"the window does not count":           func(r *Record) { r.Window = "" },
	"a program that is not there is taken": func(r *Record) {
		r.Masters = slices.Clone(r.Masters)
		for i := range r.Masters {
			r.Masters[i].Ready = r.To
		}
	},
}

func TestMistakesAreNoticed(t *testing.T) {
	for what, mistake := range mistakes {
		broken := stories(t, mistake)
		if len(broken) == 0 {
			t.Errorf("nobody notices when %s", what)
			continue
		}
		t.Logf("%s: %s", what, broken[0])
	}
}

func TestWindow(t *testing.T) {
	at := func(text string) time.Time {
		return must.Get(time.Parse("Mon 2006-01-02 15:04", text))(t)
	}
	for _, c := range []struct{ window, now, opens string }{
		{"Sat 02:00-05:00", "Fri 2026-12-18 12:00", "Sat 2026-12-19 02:00"},
		{"Sat 02:00-05:00", "Sat 2026-12-19 04:59", "Sat 2026-12-19 04:59"},
		{"Sat 02:00-05:00", "Sat 2026-12-19 05:00", "Sat 2026-12-26 02:00"},
		{"Mon-Fri 22:00-04:00", "Sat 2026-12-19 03:00", "Sat 2026-12-19 03:00"},
		{"mon,fri  22:00-04:00", "Sat 2026-12-19 04:00", "Mon 2026-12-21 22:00"},
		{"Fri-Mon 01:00-02:00", "Sun 2026-12-20 03:00", "Mon 2026-12-21 01:00"},
		{"03:00-03:00", "Fri 2026-12-18 12:00", "Fri 2026-12-18 12:00"},
		{"", "Fri 2026-12-18 12:00", "Fri 2026-12-18 12:00"},
	} {
		w, err := ParseWindow(c.window)
		if err != nil {
			t.Error(err)
			continue
		}
		if got := w.Opens(at(c.now)); !got.Equal(at(c.opens)) {
			t.Errorf("%s, on %s: opens %s, want %s", c.window, c.now, got.Format("Mon 2006-01-02 15:04"), c.opens)
		}
	}
	for _, wrong := range []string{"Sat", "Sat 02:00", "Sat 2-5", "Caturday 02:00-05:00", "Sat 02:00-25:00", "Sat 02:00-05:00 UTC", "Mon- 02:00-05:00"} {
		if _, err := ParseWindow(wrong); err == nil || !strings.Contains(err.Error(), "Sat 02:00-05:00") {
			t.Errorf("%q: %v", wrong, err)
		}
	}
}
