package control

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestPauseResumeAndTheirDryRuns(t *testing.T) {
	ctx := t.Context()
	s := newSession(t)
	// step checks the exit code of a call, and whether the upgrade is paused afterwards.
	step := func(what string, err error, code int, paused bool) upgrade.Record {
		t.Helper()
		r, readErr := s.current(ctx)
		if readErr != nil || exitcode.Of(err) != code || (Report{Upgrade: &r}).Stopped() != paused {
			t.Fatalf("%s: %v, %v: %+v", what, err, readErr, r)
		}
		return r
	}
	step("pause without an upgrade", s.hold(ctx), exitcode.Refused, false)
	first := must.Get(upgrade.New("v1.35.4", "v1.36.1", []string{"m1", "lost"}))(t)
	if r := step("begin", s.write(ctx, first), exitcode.OK, false); r.By != "ann" || r.Canary.Duration() != time.Minute {
		t.Errorf("the options are not in the record: %+v", r)
	}
	step("begin another", s.write(ctx, first), exitcode.Refused, false)

	s.DryRun = true
	step("pause as a dry run", s.hold(ctx), exitcode.OK, false)
	s.DryRun = false
	paused := step("pause", s.hold(ctx), exitcode.OK, true)
	s.DryRun = true
	step("resume as a dry run", s.resume(ctx, paused), exitcode.Refused, true)
	s.DryRun, s.Hactl = false, true
	step("resume as an upgrade of hactl", s.resume(ctx, paused), exitcode.Refused, true)
	s.Hactl = false
	if r := step("resume", s.resume(ctx, paused), exitcode.OK, false); len(r.Masters) != 1 {
		t.Errorf("it still waits for a master that the configuration has lost: %+v", r.Masters)
	}
}

// What was to come after an upgrade must not begin once somebody has rolled it back.
func TestARollbackEndsTheCommandThatFollows(t *testing.T) {
	ctx := t.Context()
	s := sessionWith(t, must.Get(upgrade.New("v1.35.4", "v1.36.1", []string{"m1"}))(t))
	s.Progress = onWrite(func() {
		if _, err := s.store.Change(ctx, func(r *upgrade.Record) error { r.IsRollback, r.Ended = true, time.Now(); return nil }); err != nil {
			t.Error(err)
		}
	})
	if err := s.follow(ctx); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("the upgrade counts as done: %v", err)
	}
	if err := s.follow(ctx); err != nil {
		t.Errorf("the rollback itself: %v", err)
	}
}

type onWrite func()

func (f onWrite) Write(p []byte) (int, error) { f(); return len(p), nil }

func TestWhatFollowsAnUpgradeThatWasContinued(t *testing.T) {
	both := Options{Hactl: true, From: "dir"}
	for name, c := range map[string]struct {
		o    Options
		r    upgrade.Record
		more bool
	}{
		"hactl, before Kubernetes": {both, upgrade.Record{Program: upgrade.ProgramHactl}, true},
		"a rollback of hactl":      {both, upgrade.Record{Program: upgrade.ProgramHactl, IsRollback: true}, false},
		"only hactl":               {Options{Hactl: true}, upgrade.Record{Program: upgrade.ProgramHactl}, false},
		"finalize, before another": {Options{From: "dir"}, upgrade.Record{Final: true}, true},
		"Kubernetes itself":        {Options{From: "dir"}, upgrade.Record{}, false},
	} {
		if got := c.o.asksForMoreThan(c.r); got != c.more {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestWhatCanBeRolledBack(t *testing.T) {
	ended := time.Unix(1, 0)
	for name, c := range map[string]struct {
		r        upgrade.Record
		possible bool
	}{
		"no upgrade":                    {upgrade.Record{}, false},
		"one in progress":               {upgrade.Record{Format: 1}, true},
		"a finished one":                {upgrade.Record{Format: 1, Ended: ended}, true},
		"a rollback in progress":        {upgrade.Record{Format: 1, IsRollback: true}, false},
		"a finished rollback":           {upgrade.Record{Format: 1, IsRollback: true, Ended: ended}, false},
		"before etcd converts its data": {upgrade.Record{Format: 2, OneWay: true, Masters: []upgrade.Master{{Hactl: "old"}}}, true},
		"nobody knows, after a restore": {upgrade.Record{Format: 2, OneWay: true, Masters: []upgrade.Master{{}}}, false},
		"after that":                    {upgrade.Record{Format: 2, OneWay: true, Ended: ended}, false},
	} {
		if err := reversible(c.r); (err == nil) != c.possible {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// newSession returns a session of a cluster of one master, without a record.
func newSession(t *testing.T) *session {
	return &session{
		Options: Options{By: "ann", Canary: time.Minute, Between: time.Minute, Progress: io.Discard},
		cluster: &config.Cluster{Masters: []config.Master{{Name: "m1"}}},
		store:   upgrade.Store{Client: etcdtest.Start(t, 1, etcdtest.Options{}).Client()},
	}
}

// sessionWith is newSession with the record r.
func sessionWith(t *testing.T, r upgrade.Record) *session {
	t.Helper()
	s := newSession(t)
	must.Do(t, s.write(t.Context(), r))
	return s
}

func ofHactl(from, to string) upgrade.Record {
	return upgrade.NewHactl(from, to, []string{"m1"}, map[string]string{"m1": from})
}

func TestAThirdHactlDoesNotContinueAnUpgrade(t *testing.T) {
	s, own := sessionWith(t, ofHactl("a", "b")), version.Build().ID()
	for _, c := range []struct {
		from, to string
		hactl    bool
		code     int
	}{{"a", "b", true, exitcode.Refused}, {"a", "b", false, exitcode.OK}, {"a", own, true, exitcode.OK}, {own, "b", true, exitcode.OK}} {
		s.Hactl = c.hactl
		if err := s.resume(t.Context(), ofHactl(c.from, c.to)); exitcode.Of(err) != c.code {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestResumeTakesThePaceThatIsGiven(t *testing.T) {
	s := sessionWith(t, ofHactl("a", "b"))
	resume := func() upgrade.Record {
		t.Helper()
		err := s.resume(t.Context(), ofHactl("a", "b"))
		r, readErr := s.current(t.Context())
		if err != nil || readErr != nil {
			t.Fatal(err, readErr)
		}
		return r
	}
	s.Canary, s.Between, s.Window = 0, time.Hour, "Sat 02:00-05:00"
	if r := resume(); r.Canary != 60 || r.Between != 60 || r.Window != "" {
		t.Errorf("nothing is given: %+v", r)
	}
	s.Given.Canary, s.Given.Between, s.Given.Window = true, true, true
	if r := resume(); r.Canary != 0 || r.Between != 3600 || r.Window != s.Window {
		t.Errorf("all is given: %+v", r)
	}
}

func TestAnEndedCommandSaysWhatDoesNotBegin(t *testing.T) {
	s := sessionWith(t, ofHactl("a", "b"))
	for _, next := range []bool{false, true} {
		var said strings.Builder
		s.Progress, s.Follow, s.kubernetesNext = &said, time.Nanosecond, next
		if err := s.follow(t.Context()); err == nil || strings.Contains(said.String(), "does not begin by itself") != next {
			t.Errorf("%v, %s", err, &said)
		}
	}
}

func TestAnUpgradeBecomesOneWayDuringTheWait(t *testing.T) {
	s, checked := &session{cluster: &config.Cluster{}}, ofHactl("a", "b")
	checked.OneWay, checked.Doing = true, &upgrade.Doing{Master: "m1", Part: upgrade.Hactl}
	r := checked
	if err := s.replaceWithRollback(&r, checked, nil); err != nil || r.Paused == nil {
		t.Fatalf("while the last master is at work: %v, %+v", err, r)
	}
	r.Finish(time.Now())
	if err := s.replaceWithRollback(&r, checked, nil); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("after that: %v, %+v", err, r)
	}
}

func TestARollbackOfHactlTakesNewMasters(t *testing.T) {
	s, r := &session{cluster: &config.Cluster{Masters: []config.Master{{Name: "m1"}, {Name: "new"}}}}, ofHactl("a", "b")
	r.Masters[0], r.Ended = upgrade.Master{Name: "m1", Ready: "b", Hactl: "b"}, time.Now()
	if err := s.replaceWithRollback(&r, r, nil); err != nil || len(r.Steps()) != 4 || r.Masters[0].Hactl != "b" {
		t.Errorf("%v, %+v", err, r)
	}
}

func TestHactlIsNotRolledBackWhilePodsAreHeld(t *testing.T) {
	s, r := newSession(t), ofHactl("0.5.0", "0.6.0")
	var said strings.Builder
	s.Progress = &said
	if err := s.checkRollback(t.Context(), r); err != nil || said.Len() > 0 {
		t.Errorf("without held pods: %v: %s", err, &said)
	}
	must.Get(s.store.Client.Put(t.Context(), layout.KeyHeldPods+"shop/db-0", ""))(t)
	if err := s.checkRollback(t.Context(), r); exitcode.Of(err) != exitcode.Unhealthy || !strings.Contains(said.String(), "shop/db-0") {
		t.Errorf("%v: %s", err, &said)
	}
	s.Ignore = []string{"cluster"}
	must.Do(t, s.checkRollback(t.Context(), r))
}
