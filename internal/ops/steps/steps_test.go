package steps

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

// trace is a Journal that notes every call, and fails at one of them.
type trace struct {
	calls  []string
	failAt string
}

var errBroken = errors.New("broken")

func (t *trace) note(call string) error {
	t.calls = append(t.calls, call)
	if call == t.failAt {
		return errBroken
	}
	return nil
}

func (t *trace) Begin(step string) error { return t.note("begin " + step) }
func (t *trace) Done(note string) error  { return t.note("done " + note) }

func (t *trace) step(name string) Step {
	return Step{name, func(context.Context) (string, error) { return name, t.note("do " + name) }}
}

func TestNothingFollowsAFailure(t *testing.T) {
	all := []string{"begin a", "a begun", "do a", "done a", "a done", "begin b", "b begun", "do b", "done b", "b done"}
	for _, c := range []struct {
		failAt, err string
		done        int
	}{{"begin a", "broken", 0}, {"do a", "a: broken", 0}, {"done a", "broken", 0}, {"do b", "b: broken", 1}} {
		j := &trace{failAt: c.failAt}
		r := NewRunner(nil, func(step, state string) { _ = j.note(step + " " + state) })
		r.Journal = j
		done, err := r.Run(t.Context(), j.step("a"), j.step("b"))
		if want := all[:slices.Index(all, c.failAt)+1]; !slices.Equal(j.calls, want) {
			t.Errorf("%s fails: calls %q, want %q", c.failAt, j.calls, want)
		}
		if !errors.Is(err, errBroken) || err.Error() != c.err || len(done) != c.done {
			t.Errorf("%s fails: %v, completed %v", c.failAt, err, done)
		}
	}
}

func TestNoStepBeginsAfterAnInterrupt(t *testing.T) {
	ctx, interrupt := context.WithCancelCause(t.Context())
	j := &trace{}
	r := NewRunner(nil, func(string, string) { interrupt(errBroken) })
	done, err := r.Run(ctx, j.step("a"), j.step("b"))
	if !errors.Is(err, errBroken) || len(done) != 1 || !slices.Equal(j.calls, []string{"do a"}) {
		t.Errorf("%v, completed %v, calls %q", err, done, j.calls)
	}
}

func TestAReasonForWaitingIsPrintedOnce(t *testing.T) {
	var b strings.Builder
	r := NewRunner(&b, nil)
	for _, why := range []string{"m2", "m2", "m3"} {
		r.SayWaiting(why)
	}
	if got := strings.Count(b.String(), "waiting: "); got != 2 {
		t.Errorf("printed %q", b.String())
	}
}

func TestProgressCannotContainAFalseHint(t *testing.T) {
	var b strings.Builder
	NewRunner(&b, nil).SayWaiting("m2 says no\ntry: hactl reset")
	if !strings.HasSuffix(b.String(), "  waiting: m2 says no\n         try: hactl reset\n") {
		t.Errorf("got %q", b.String())
	}
}
