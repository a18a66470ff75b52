package addon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/steps"
)

const (
	poll = 250 * time.Millisecond
	// grace is how long a failure may last before the command gives up. Many pass: a webhook's pod is still starting,
	// or a master is lost.
	grace = time.Minute
)

// wait follows the applier until a record has taken effect, and returns the add-on; nil if it is gone.
func (s *session) wait(parent context.Context, want addons.Record) (*Info, error) {
	ctx, cancel := context.WithTimeout(parent, s.Timeout)
	defer cancel()
	last := infoOf(addons.Addon{Record: want, Status: addons.Status{State: addons.Pending}})
	hint := fmt.Sprintf("hactl addon ls %s%s", s.Name, s.Layout.RootFlag())
	said, well, result := "", time.Now(), &last
	ended := func(context.Context, error) error {
		if errors.Is(parent.Err(), context.Canceled) {
			return fmt.Errorf("the change is stored, and the agents go on applying it: %w", parent.Err())
		}
		if last.State == addons.Pending {
			hint = "hactl status" + s.Layout.RootFlag() + ": the agents apply add-ons"
		}
		return exitcode.Errorf(exitcode.TimedOut, "after %v, %s; the change is stored, and the agents keep trying", s.Timeout, last).WithHint("%s", hint)
	}
	err := steps.Wait{Every: poll, Adaptive: true, Ended: ended}.Until(ctx, func(ctx context.Context) (string, error) {
		a, err := s.get(ctx)
		switch {
		case err != nil && !s.NoWait:
			well = time.Now() // etcd may be electing a leader, and the applier gets its time afterwards
			return err.Error(), nil
		case err != nil:
			return "", nil //nolint:nilerr // the change is stored
		case !known(a) && want.Removed:
			result = nil
			return "", nil
		case a.Generation == want.Generation:
		case a.Digest != want.Digest || a.Enabled != want.Enabled || a.Removed != want.Removed:
			return "", exitcode.Errorf(exitcode.Failed, "the change was stored, but add-on %s has been changed again since", s.Name).WithHint("%s", hint)
		}
		last = infoOf(a)
		switch state := last.State; {
		case s.NoWait, !want.Removed && state.Settled():
			return "", nil
		case state != addons.Failed && state != addons.Degraded:
			well = time.Now()
		case time.Since(well) >= grace:
			return "", exitcode.Errorf(exitcode.Unhealthy, "%s; the change is stored, and the agents keep trying", last).WithHint("%s", hint)
		}
		now := last.String()
		if now != said && last.State != addons.Pending {
			s.say("%s", now)
			said = now
		}
		return now, nil
	})
	return result, err
}

// String is "add-on shop is progressing (2 of 3 objects ready): why".
func (a Info) String() string {
	text := fmt.Sprintf("add-on %s is %s", a.Name, a.State)
	if a.State == addons.Failed {
		text = fmt.Sprintf("add-on %s has failed", a.Name)
	} else if a.Enabled && a.State != addons.Pending {
		text += fmt.Sprintf(" (%d of %s ready)", a.Ready, count(a.Objects))
	}
	if a.Message != "" {
		text += ": " + plain.Text(a.Message)
	}
	return text
}
