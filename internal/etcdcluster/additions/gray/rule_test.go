package gray

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/knock"
	"github.com/hactl/hactl/test/must"
)

func diskOf(milliseconds ...int) (d disk) {
	for _, ms := range milliseconds {
		d = d.with(time.Duration(ms) * time.Millisecond)
	}
	return d
}

func TestWhichDiskIsSlow(t *testing.T) {
	for name, c := range map[string]struct {
		disk
		want time.Duration
	}{
		"unknown":                      {nil, 0},
		"very slow for three seconds":  {diskOf(2, 2, 500, 400, 450), 400},
		"for two":                      {diskOf(2, 2, 400, 400), 0},
		"one long stall":               {diskOf(2, 2, 9000), 0},
		"it has just recovered":        {diskOf(400, 400, 400, 2), 0},
		"slow for most of a minute":    {diskOf(append([]int{2}, slices.Repeat([]int{50}, 59)...)...), 0},
		"for a minute":                 {diskOf(append([]int{2}, slices.Repeat([]int{50}, 60)...)...), 50},
		"not quite slow, for an hour":  {diskOf(slices.Repeat([]int{39}, 3600)...), 0},
		"slow for long, now very slow": {diskOf(append(slices.Repeat([]int{50}, 60), 400, 400, 400)...), 400},
	} {
		if got := c.slow(); got != c.want*time.Millisecond || len(c.disk) > manySeconds {
			t.Errorf("%s: %v, want %d ms; %d seconds are kept", name, got, c.want, len(c.disk))
		}
	}
}

// reportsOf parses "2: 5ms lossy1 poor3 busy; 3: …".
func reportsOf(t *testing.T, text string) map[uint64]report {
	all := map[uint64]report{}
	for one := range strings.SplitSeq(text, ";") {
		words := strings.Fields(one)
		r := report{Member: must.Get(strconv.ParseUint(words[0][:1], 10, 64))(t)}
		for _, word := range words[1:] {
			to := uint64(word[len(word)-1] - '0')
			switch {
			case word == "busy":
				r.Busy = true
			case strings.HasPrefix(word, "quiet"):
				r.Quiet = must.Get(time.ParseDuration(strings.TrimPrefix(word, "quiet")))(t)
			case strings.HasPrefix(word, "lossy"):
				r.Lossy, r.Poor = append(r.Lossy, to), append(r.Poor, to)
			case strings.HasPrefix(word, "poor"):
				r.Poor = append(r.Poor, to)
			default:
				r.Sync = must.Get(time.ParseDuration(word))(t)
			}
		}
		all[r.Member] = r
	}
	return all
}

func TestOnlyAHealthyMajorityJudges(t *testing.T) {
	slow, lossy := suspect{1, 400 * time.Millisecond}, suspect{member: 1}
	for name, c := range map[string]struct {
		suspect
		voters        int
		reports, want string
	}{
		"a slow disk":                          {slow, 3, "2: 2ms; 3: 100ms", "[2 3]"},
		"all disks are slow":                   {slow, 3, "2: 300ms; 3: 101ms", "[]"},
		"two are":                              {slow, 3, "2: 2ms; 3: 400ms", "[]"},
		"one has not measured its disk":        {slow, 3, "2: 2ms; 3:", "[]"},
		"one has waited for the next entry":    {slow, 3, "2: 2ms; 3: 2ms quiet2s", "[2 3]"},
		"one's disk was quick, and hangs":      {slow, 3, "2: 2ms; 3: 2ms quiet3s", "[]"},
		"one is down, or of 0.5.0":             {slow, 3, "2: 2ms", "[]"},
		"one rests":                            {slow, 3, "2: 2ms; 3: 2ms busy", "[]"},
		"a learner is quick":                   {slow, 3, "2: 2ms; 4: 2ms", "[]"},
		"the suspect is no witness":            {slow, 3, "1: 2ms; 2: 2ms", "[]"},
		"one of the quick ones loses packets":  {slow, 3, "2: 2ms lossy3; 3: 2ms", "[]"},
		"of two voters":                        {slow, 2, "2: 2ms", "[]"},
		"lost packets":                         {lossy, 3, "2: lossy1; 3: lossy1", "[2 3]"},
		"lost packets, and all disks are slow": {lossy, 3, "2: 400ms lossy1; 3: 400ms lossy1", "[2 3]"},
		"only one link loses them":             {lossy, 3, "2: lossy1; 3:", "[]"},
		"the witness itself does":              {lossy, 3, "2: lossy1 lossy3; 3: lossy2", "[]"},
		"all do":                               {lossy, 3, "2: lossy1 lossy3; 3: lossy1 poor2", "[]"},
		"the leader is unreachable":            {lossy, 3, "2: poor1; 3: poor1", "[]"},
		"three of five":                        {lossy, 5, "2: lossy1 poor5; 3: lossy1 poor5; 4: lossy1 poor5", "[2 3 4]"},
		"two of five":                          {lossy, 5, "2: lossy1; 3: lossy1; 4:; 5:", "[]"},
		"two of five lose packets": {
			lossy, 5, "2: lossy1 lossy5; 3: lossy1 lossy5; 4: lossy1 lossy5; 5: lossy1 lossy2 lossy3 lossy4", "[2 3 4]",
		},
	} {
		if got := fmt.Sprint(c.verdict([]uint64{1, 2, 3, 4, 5}[:c.voters], reportsOf(t, c.reports))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestAReportSaysHowOldItsTimesAre(t *testing.T) {
	j := judge{disk: diskOf(2, 2, 2), syncAt: time.Now().Add(-time.Hour)}
	if r := j.answer(t.Context(), question{}); r.Sync == 0 || (suspect{1, time.Second}).confirmedBy(r) {
		t.Errorf("%+v", r)
	}
}

func TestWhichPathIsLossy(t *testing.T) {
	for _, c := range []struct {
		answered, losses int
		lossy, poor      bool
	}{{32, 0, false, false}, {30, 2, false, false}, {29, 3, false, true}, {21, 4, true, true}, {10, 1, false, true}, {0, 0, false, true}} {
		answers := make(knock.Answers, c.answered)
		for i := range c.losses {
			answers[i] = true
		}
		var r report
		if r.addPath(1, answers); slices.Contains(r.Lossy, 1) != c.lossy || slices.Contains(r.Poor, 1) != c.poor {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

// Even if there is always a verdict, elections soon become rare.
func TestTheLeadershipCannotWander(t *testing.T) {
	var r rest
	now, elections := time.Now(), 0
	for range 3600 {
		if now = now.Add(time.Second); !r.lasts(now) {
			r.begin(now)
			elections++
		}
	}
	if elections != 14 {
		t.Errorf("%d elections in an hour", elections)
	}
	now = r.until.Add(newIncidentAfter)
	if r.begin(now); r.lasts(now.Add(firstRest)) {
		t.Errorf("after a quiet time, the rest lasts %v", r.length)
	}
}

func TestEtcdsSyncsAreFound(t *testing.T) { must.Get(logSyncs())(t) }
