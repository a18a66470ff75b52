package backups

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
)

func TestWhenABackupIsDue(t *testing.T) {
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	broken := &ledger.Failure{Since: ago(time.Hour)}
	plan := config.Default().Etcd.Backup
	for name, c := range map[string]struct {
		state ledger.State
		want  bool
	}{
		"never made":                {ledger.State{}, true},
		"made just now":             {ledger.State{Tried: ago(time.Minute)}, false},
		"an hour ago":               {ledger.State{Tried: ago(time.Hour)}, true},
		"failed just now":           {ledger.State{Tried: ago(time.Minute), Failed: broken}, false},
		"failed a while ago":        {ledger.State{Tried: ago(11 * time.Minute), Failed: broken}, true},
		"one place failed":          {ledger.State{Tried: ago(11 * time.Minute), Destinations: []ledger.Destination{{}, {Failed: broken}}}, false},
		"all places failed":         {ledger.State{Tried: ago(11 * time.Minute), Destinations: []ledger.Destination{{Failed: broken}, {Failed: broken}}}, true},
		"by a clock a little ahead": {ledger.State{Tried: ago(-time.Minute)}, false},
		"by a clock a year ahead":   {ledger.State{Tried: ago(-8760 * time.Hour)}, true},
	} {
		if got := saveDue(c.state, plan, now); got != c.want {
			t.Errorf("%s: due %v", name, got)
		}
	}
	if saveDue(ledger.State{}, config.Backup{Every: time.Hour}, now) {
		t.Error("due without a place to store it")
	}
	made := []ledger.Destination{{Made: ago(time.Hour)}}
	never := plan
	never.Rehearse = config.RehearseNever
	for name, c := range map[string]struct {
		state ledger.State
		plan  config.Backup
		want  bool
	}{
		"no backup":       {ledger.State{}, plan, false},
		"first backup":    {ledger.State{Destinations: made}, plan, true},
		"an hour ago":     {ledger.State{Destinations: made, TestRestore: &ledger.TestRestore{At: ago(time.Hour)}}, plan, false},
		"a day ago":       {ledger.State{Destinations: made, TestRestore: &ledger.TestRestore{At: ago(24 * time.Hour)}}, plan, true},
		"failed just now": {ledger.State{Destinations: made, TestRestore: &ledger.TestRestore{At: ago(time.Minute), Error: "damaged"}}, plan, false},
		"failed before":   {ledger.State{Destinations: made, TestRestore: &ledger.TestRestore{At: ago(time.Hour), Error: "damaged"}}, plan, true},
		"another since":   {ledger.State{Destinations: []ledger.Destination{{Made: ago(time.Minute)}}, TestRestore: &ledger.TestRestore{At: ago(11 * time.Minute), Error: "gone"}}, plan, true},
		"made meanwhile":  {ledger.State{Destinations: []ledger.Destination{{Made: ago(12 * time.Minute)}}, TestRestore: &ledger.TestRestore{At: ago(26 * time.Minute), Took: 900, Error: "gone"}}, plan, true},
		"took long":       {ledger.State{Destinations: []ledger.Destination{{Made: ago(12 * time.Minute)}}, TestRestore: &ledger.TestRestore{At: ago(16 * time.Minute), Took: 900, Error: "gone"}}, plan, false},
		"not asked for":   {ledger.State{Destinations: made}, never, false},
		"a year from now": {ledger.State{Destinations: made, TestRestore: &ledger.TestRestore{At: ago(-8760 * time.Hour)}}, plan, true},
	} {
		if got := testDue(c.state, c.plan, now); got != c.want {
			t.Errorf("rehearsal, %s: due %v", name, got)
		}
	}
}

// While a master is about to be replaced, the newest backup is restored as a test ahead of
// schedule.
func TestABackupIsTestedBeforeAReplacement(t *testing.T) {
	now := time.Date(2026, 12, 19, 18, 0, 0, 0, time.UTC)
	provenAt := func(ago time.Duration) ledger.State {
		p := ledger.Destination{Master: "m1", Made: now.Add(-ago), Revision: 7}
		p.Newest = "prod-1a2b3c4d-" + p.Made.Format("20060102T150405Z") + "-r7.tar.zst.age"
		return ledger.State{Destinations: []ledger.Destination{p}, Proven: p.Newest}
	}
	plan := config.Backup{Every: time.Hour}
	old := provenAt(3 * time.Hour)
	newer := func(s ledger.State) ledger.State {
		s.Destinations = provenAt(time.Minute).Destinations
		return s
	}
	failed := newer(old)
	failed.TestRestore = &ledger.TestRestore{At: now.Add(-time.Minute), Error: "no room"}
	waited := newer(old)
	waited.TestRestore = &ledger.TestRestore{At: now.Add(-retryAfter), Error: "no room"}
	proven := newer(old)
	proven.TestRestore = &ledger.TestRestore{At: now.Add(-time.Minute)}
	for _, c := range []struct {
		what string
		s    ledger.State
		lost []string
		want bool
	}{
		{"nobody is lost", newer(old), nil, false},
		{"the proof is old", newer(old), []string{"m2"}, true},
		{"there is no newer backup", old, []string{"m2"}, false},
		{"there is none at all", ledger.State{}, []string{"m2"}, false},
		{"the proof is fresh", newer(provenAt(time.Hour)), []string{"m2"}, false},
		{"it failed a moment ago", failed, []string{"m2"}, false},
		{"it failed some time ago", waited, []string{"m2"}, true},
		{"another one was restored a moment ago", proven, []string{"m2"}, true},
	} {
		if got := earlyTestNeeded(c.s, plan, now, c.lost); got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
}

func TestCopyDue(t *testing.T) {
	now := time.Now()
	own := ledger.Destination{URL: "dir:///b", Newest: "new", Revision: 2, OwnDisk: true}
	bucket, failing := ledger.Destination{URL: "s3://b", Newest: "new", Revision: 2}, ledger.Destination{URL: "s3://b", Newest: "old", Revision: 1}
	for name, c := range map[string]struct {
		places []ledger.Destination
		last   *copyAttempt
		want   bool
	}{
		"no backup yet":       {nil, nil, false},
		"after a start":       {[]ledger.Destination{own}, nil, true},
		"a new backup":        {[]ledger.Destination{own}, &copyAttempt{"old", now, false}, true},
		"copied":              {[]ledger.Destination{own}, &copyAttempt{"new", now.Add(-time.Hour), false}, false},
		"just failed":         {[]ledger.Destination{own}, &copyAttempt{"new", now.Add(-179 * time.Second), true}, false},
		"failed a while ago":  {[]ledger.Destination{own}, &copyAttempt{"new", now.Add(-3 * time.Minute), true}, true},
		"a bucket has it":     {[]ledger.Destination{own, bucket}, nil, false},
		"the bucket lacks it": {[]ledger.Destination{own, failing}, nil, true},
	} {
		if got := copyDue(ledger.State{Destinations: c.places}, c.last, now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
