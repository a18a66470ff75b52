package steps

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Wait says how a command waits for something that it can only ask about.
type Wait struct {
	Every    time.Duration // the pause between two attempts
	Adaptive bool          // the pauses grow on a slow machine, as those of a sleep.Poller
	Limit    time.Duration // for each attempt; 0: none
	Delayed  bool          // the first attempt also follows a pause, because the caller has just asked

	// Patience ends the wait like the end of ctx, but cuts no attempt short; 0: none.
	Patience time.Duration
	// Passing reports whether an error is a reason to wait; nil: every error is final.
	Passing func(error) bool
	// Say gets the reason for waiting after each attempt; nil: nobody does. See Runner.SayWaiting.
	Say func(why string)
	// Ended turns the last reason into the result once the wait has ended in vain; nil: the reason is the result.
	Ended func(ctx context.Context, reason error) error
	// Unanswered is the reason if ctx ends during the first attempt; nil: what that attempt returns.
	Unanswered error
}

// Until calls try until that has nothing left to wait for, or returns a final error. An attempt that the end
// of ctx has cut short does not replace an earlier reason, because everything seems to be down then.
func (w Wait) Until(ctx context.Context, try func(context.Context) (waits string, err error)) error {
	began, reason, poller := time.Now(), w.Unanswered, sleep.Poller{Every: w.Every}
	if w.Delayed && !sleep.For(ctx, w.Every) {
		return context.Cause(ctx)
	}
	for {
		waits, err := w.attempt(ctx, try)
		switch {
		case err == nil && waits == "":
			return nil
		case err == nil:
			err = errors.New(waits)
		case w.Passing == nil || !w.Passing(err):
			return err
		}
		if ctx.Err() == nil || reason == nil {
			reason = err
			if w.Say != nil {
				w.Say(reason.Error())
			}
		}
		patient := w.Patience == 0 || time.Since(began) < w.Patience
		if patient && w.pause(ctx, &poller) {
			continue
		}
		if w.Ended == nil {
			return reason
		}
		return w.Ended(ctx, reason)
	}
}

// pause waits until the next attempt is due. It returns false if ctx ends first.
func (w Wait) pause(ctx context.Context, poller *sleep.Poller) bool {
	if w.Adaptive {
		return poller.Pause(ctx)
	}
	return sleep.For(ctx, w.Every)
}

// Retry is Until for a function that gives its reason for waiting as an error. Without Passing, every error is one.
func (w Wait) Retry(ctx context.Context, try func(context.Context) error) error {
	if w.Passing == nil {
		w.Passing = func(error) bool { return true }
	}
	return w.Until(ctx, func(ctx context.Context) (string, error) { return "", try(ctx) })
}

// For is Until for a condition that has no reasons and no errors. It reports whether the condition has come true.
func (w Wait) For(ctx context.Context, done func(context.Context) bool) (came bool) {
	_ = w.Until(ctx, func(ctx context.Context) (string, error) { // came is the result
		came = done(ctx)
		if came {
			return "", nil
		}
		return "not yet", nil
	})
	return came
}

func (w Wait) attempt(ctx context.Context, try func(context.Context) (string, error)) (string, error) {
	if w.Limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, w.Limit)
		defer cancel()
	}
	return try(ctx)
}

// Uncoded is a Wait.Passing for which only errors with an exit code are final.
func Uncoded(err error) bool {
	_, coded := errors.AsType[*exitcode.Error](err)
	return !coded
}

// TimedOut returns a Wait.Ended. Its error is "PREFIX: REASON", with the exit code TimedOut and the hint.
// After an interrupt it is the context's cause.
func TimedOut(prefix, hint string) func(context.Context, error) error {
	return func(ctx context.Context, reason error) error {
		if errors.Is(ctx.Err(), context.Canceled) {
			return context.Cause(ctx)
		}
		return exitcode.Errorf(exitcode.TimedOut, "%s: %w", prefix, reason).WithHint("%s", hint)
	}
}
