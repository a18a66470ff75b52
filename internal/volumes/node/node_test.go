package node

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
)

// agentOf returns an agent that is to copy the volumes a and b of the namespace shop each hour.
func agentOf(t *testing.T) *agent {
	a := newAgent(layout.Layout{Root: t.TempDir()}, "w1", slog.New(slog.DiscardHandler))
	a.spec = volumes.Spec{
		Volumes: []volumes.Entry{{Name: "a", Claim: "shop/a", Copy: true}, {Name: "b", Claim: "shop/b", Copy: true}},
		Backup:  &volumes.Backup{Every: time.Hour},
	}
	a.confirmed, a.report.Volumes = time.Now().Add(time.Hour), map[string]volumes.State{}
	return a
}

func TestANodeOnlyCopiesWhatIsItsOwn(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*agent)
		due, wanted bool
	}{
		"as usual":       {func(*agent) {}, true, true},
		"moved away":     {func(a *agent) { a.spec.Volumes = nil }, false, false},
		"cut off":        {func(a *agent) { a.confirmed = time.Time{} }, true, false},
		"missing":        {func(a *agent) { a.report = survey(a.spec, a.report, diskOf, time.Now()) }, false, true},
		"just failed":    {func(a *agent) { a.tried = map[string]time.Time{"a": time.Now(), "b": time.Now()} }, false, true},
		"without access": {func(a *agent) { a.spec.Backup = nil }, false, false},
	} {
		a := agentOf(t)
		running, wanted := taskOf(a)
		c.change(a)
		a.endUnwanted(running)
		if due := len(a.due(time.Now())) > 0; due != c.due || *wanted != c.wanted {
			t.Errorf("%s: due %v, wanted %v", name, due, *wanted)
		}
	}
}

func taskOf(a *agent) (t *task, wanted *bool) {
	wanted = new(true)
	t = &task{cancel: func() { *wanted = false }}
	for _, v := range a.spec.Volumes {
		t.jobs = append(t.jobs, &job{Entry: v, Backup: *a.spec.Backup, dropped: newLatch()})
	}
	return t, wanted
}

func TestAVolumeThatLeavesCostsNoOtherItsCopy(t *testing.T) {
	a := agentOf(t)
	running, wanted := taskOf(a)
	a.spec.Volumes = a.spec.Volumes[1:]
	a.endUnwanted(running)
	works := func(j *job) bool {
		return j.untilDropped(func(context.Context) error { return nil })(t.Context()) == nil
	}
	if !*wanted || works(running.jobs[0]) || !works(running.jobs[1]) {
		t.Errorf("the task goes on: %v; its volumes: %v, %v", *wanted, works(running.jobs[0]), works(running.jobs[1]))
	}
}

func TestWhenANamespaceIsCopied(t *testing.T) {
	var a *agent
	copied := func(ago time.Duration) { a.report.Volumes["a"] = volumes.State{Copied: time.Now().Add(-ago)} }
	round := func(joined string) {
		a.spec.Rounds, a.joined["shop"] = map[string]barrier.Round{"shop": {ID: "2", Number: 2}}, joined
	}
	for name, c := range map[string]struct {
		change func()
		want   int
	}{
		"too early":                        {func() {}, 0},
		"one volume is due":                {func() { copied(61 * time.Minute) }, 2},
		"another namespace is busy":        {func() { copied(61 * time.Minute); a.running["other"] = &task{} }, 2},
		"a new round":                      {func() { round("1") }, 2},
		"a new round, but still busy":      {func() { round("1"); a.running["shop"] = &task{} }, 0},
		"a new round without restic":       {func() { round("1"); a.lacksRestic = true }, 0},
		"a new volume waits for its round": {func() { round("2"); delete(a.report.Volumes, "a") }, 0},
		"a slow node's round":              {func() { round("1"); a.stride["shop"] = strideAfter(61*time.Minute, time.Hour) }, 2},
		"too soon for a slower one":        {func() { round("1"); a.stride["shop"] = strideAfter(3*time.Hour, time.Hour) }, 0},
		"a missed round":                   {func() { round("2"); copied(90 * time.Minute) }, 0},
		"no rounds come":                   {func() { round("2"); copied(121 * time.Minute) }, 2},
		"a restore":                        {func() { round("1"); a.spec.Volumes[0].Restore = "1" }, 1},
		"a restore beside a task":          {func() { a.spec.Volumes[0].Restore, a.running["other"] = "1", &task{} }, 0},
	} {
		a = agentOf(t)
		a.report.Volumes["b"] = volumes.State{Copied: time.Now()}
		copied(0)
		if c.change(); len(a.due(time.Now())["shop"]) != c.want {
			t.Errorf("%s: %v, want %d volumes", name, a.due(time.Now()), c.want)
		}
	}
}

func TestFailedPausesGetRarer(t *testing.T) {
	b, now := backoff{}, time.Now()
	for _, want := range []time.Duration{0, 1, 3, 7, 15, 24, 24} {
		if b = b.after(errors.ErrUnsupported, time.Hour, now); b.until.Sub(now) != want*time.Hour {
			t.Errorf("after %d failures: %v, want %d hours", b.failures, b.until.Sub(now), want)
		}
	}
}
