package steps

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestWaitTellsPassingErrorsFromFinalOnes(t *testing.T) {
	down, refused := errors.New("down"), exitcode.Errorf(exitcode.Refused, "no")
	for name, c := range map[string]struct {
		passing func(error) bool
		second  error
		want    error
		said    []string
	}{
		"every error is final by default": {nil, down, down, []string{"first"}},
		"an error without a code passes":  {Uncoded, down, nil, []string{"first", "down"}},
		"an error with a code is final":   {Uncoded, refused, refused, []string{"first"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var said []string
			w := Wait{Every: time.Second, Passing: c.passing, Say: func(why string) { said = append(said, why) }}
			err := w.Until(t.Context(), func(context.Context) (string, error) {
				return []string{"first", "", ""}[len(said)], []error{nil, c.second, nil}[len(said)]
			})
			if !errors.Is(err, c.want) || !slices.Equal(said, c.said) {
				t.Errorf("%s: %v after %q, want %v after %q", name, err, said, c.want, c.said)
			}
		})
	}
}

func TestWaitEndsWithTheLastRealReason(t *testing.T) {
	for _, c := range []struct {
		answers    int // before the attempts hang
		unanswered error
		want       string
	}{
		{2, nil, "still waiting: m2 is down"},
		{2, errors.New("silence"), "still waiting: m2 is down"},
		{0, errors.New("silence"), "still waiting: silence"},
		{0, nil, "still waiting: context deadline exceeded"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			w := Wait{Every: time.Second, Unanswered: c.unanswered, Ended: TimedOut("still waiting", "hactl status")}
			err := w.Retry(ctx, func(ctx context.Context) error {
				if c.answers--; c.answers >= 0 {
					return errors.New("m2 is down")
				}
				<-ctx.Done()
				return ctx.Err()
			})
			if e, ok := errors.AsType[*exitcode.Error](err); !ok || e.Code != exitcode.TimedOut || e.Hint != "hactl status" || e.Error() != c.want {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

func TestPatienceCutsNoAttemptShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		w := Wait{Every: time.Second, Patience: time.Minute, Ended: TimedOut("still waiting", "")}
		err := w.Until(t.Context(), func(ctx context.Context) (string, error) {
			attempts++
			<-time.After(40 * time.Second)
			return "m2 is down", ctx.Err()
		})
		if attempts != 2 || exitcode.Of(err) != exitcode.TimedOut || err.Error() != "still waiting: m2 is down" {
			t.Errorf("after %d attempts: %v", attempts, err)
		}
	})
}

func TestForReportsWhetherItCameTrue(t *testing.T) {
	for needs, want := range map[int]bool{1: true, 3: true, 4: false} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			w := Wait{Every: time.Second, Patience: 2 * time.Second}
			if got := w.For(t.Context(), func(context.Context) bool { attempts++; return attempts == needs }); got != want {
				t.Errorf("if it takes %d attempts: %v after %d", needs, got, attempts)
			}
		})
	}
}

func TestWaitLimitsAttemptsAndEndsAtAnInterrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		interrupt, attempts := errors.New("interrupt"), 0
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		w := Wait{Every: time.Second, Adaptive: true, Limit: time.Second, Ended: TimedOut("timed out", "")}
		err := w.Retry(ctx, func(ctx context.Context) error {
			if attempts++; attempts == 3 {
				cancel(interrupt)
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, interrupt) || attempts != 3 {
			t.Errorf("got %v after %d attempts", err, attempts)
		}
	})
}

func TestAsk(t *testing.T) {
	if yes, err := Confirm(nil).Ask("Go?"); !yes || err != nil {
		t.Errorf("nobody to ask: %v, %v", yes, err)
	}
	broken := Confirm(func(question string) (bool, error) { return true, errors.New(question) })
	if yes, err := broken.Ask("Remove %s?", "m1"); yes || err == nil || err.Error() != "Remove m1?" {
		t.Errorf("an error: %v, %v", yes, err)
	}
}
