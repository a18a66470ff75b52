package singleton

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Remove deletes the record of a singleton that is not in use, after asking. It reports whether it did.
func (a Admin) Remove(ctx context.Context, name string) (bool, error) {
	lock, err := a.Client.Lock(name)
	if err != nil {
		return false, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	looking, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	seen, err := a.unused(looking, lock)
	if err != nil || a.DryRun {
		return false, err
	}
	if ok, err := a.Confirm(fmt.Sprintf("Delete the record of the singleton %s?", name)); err != nil || !ok {
		return false, err
	}
	// The user may have taken a while to answer. Remove notices if the record has changed since.
	ctx, cancel = context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	switch err := lock.Remove(ctx, seen); {
	case errors.Is(err, etcdlock.ErrInUse):
		return false, exitcode.Errorf(exitcode.Refused, "%w: a candidate came in the meantime", err).WithHint("%s", a.Command("ls", name))
	case err != nil:
		return false, a.unreachable(err)
	}
	return true, nil
}

// unused returns the record of a singleton that has neither a holder nor candidates, or an error
// that says who uses it.
func (a Admin) unused(ctx context.Context, lock *etcdlock.Lock) (rec lease.Record, err error) {
	refuse := func(format string, args ...any) error {
		return exitcode.Errorf(exitcode.Refused, format, args...).WithHint("%s", a.Command("ls", lock.Name()))
	}
	var watch holderWatch
	ended := func(context.Context, error) error {
		return exitcode.Errorf(exitcode.TimedOut, "%s: cannot tell within %v whether its holder %s is still alive",
			lock.Name(), a.Timeout, plain.Text(rec.Holder)).WithHint("%s", a.Command("ls", lock.Name()))
	}
	err = steps.Wait{Every: askEvery, Ended: ended}.Until(ctx, func(ctx context.Context) (_ string, err error) {
		if rec, err = lock.Read(ctx); err != nil {
			return "", a.unreachable(err)
		}
		waiting, err := lock.Waiting(ctx)
		if err != nil {
			return "", a.unreachable(err)
		}
		var names []string
		for _, w := range waiting {
			if w.Name != rec.Holder || rec.Ended {
				names = append(names, plain.Text(w.Name))
			}
		}
		switch held := rec.Token != 0 && !rec.Ended; {
		case rec.Token == 0 && rec.Beat == 0 && rec.Order == 0 && len(names) == 0:
			return "", exitcode.Errorf(exitcode.Failed, "%q: %w", lock.Name(), errNoSingleton).WithHint("%s", a.Command("ls"))
		case len(names) > 0:
			return "", refuse("%s is in use: %s would run it; stop podmaster there first", lock.Name(), strings.Join(names, ", "))
		case rec.Paused && etcdlock.Usable(lock.Name()) == nil:
			return "", exitcode.Errorf(exitcode.Refused, "%s is paused: without its record the next podmaster would start it", lock.Name()).
				WithHint("%s", a.Command("resume", lock.Name()))
		case !held:
			return "", nil
		}
		info := etcdlock.Info{Holder: rec.Holder, Token: rec.Token, Beat: rec.Beat, TTL: rec.TTL, Delay: rec.LockDelay}
		switch watch.see(info, lease.Boottime{}.Now()) {
		case alive:
			return "", refuse("%s is in use: %s holds it; stop podmaster there first", lock.Name(), plain.Text(rec.Holder))
		case dead:
			return "", nil
		}
		return "its holder may be alive", nil
	})
	return rec, err
}
