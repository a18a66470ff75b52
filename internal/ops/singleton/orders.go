package singleton

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

// Move hands a singleton over to a candidate; empty: to the first in line.
func (a Admin) Move(ctx context.Context, name, to string) error {
	return a.with(ctx, name, func(ctx context.Context, lock *etcdlock.Lock, info etcdlock.Info) error {
		if info.Paused {
			return a.refusePaused(info.Name)
		}
		to, err := a.moveTarget(info, to)
		if err != nil || to == info.Holder {
			if err == nil {
				fmt.Fprintf(a.Notes, "%s already holds %s\n", to, info.Name)
			}
			return err
		}
		if a.DryRun {
			fmt.Fprintf(a.Out, "would move %s from %s to %s\n", info.Name, plain.OrDash(info.Holder), plain.Text(to))
			return nil
		}
		start := time.Now()
		switch err := lock.Move(ctx, to, a.By); {
		case errors.Is(err, etcdlock.ErrPaused):
			return a.refusePaused(info.Name)
		case err != nil:
			return a.unreachable(err)
		}
		now, ok := a.await(ctx, info.Name, func(i etcdlock.Info) bool { return i.Holder == to && i.Token > info.Token })
		if !ok {
			return exitcode.Errorf(exitcode.TimedOut, "%s did not move to %s within %v: the holder is %s, token %d. "+
				"The move stays pending until it completes or you cancel it",
				info.Name, to, a.Timeout, cmp.Or(plain.Text(now.Holder), "nobody"), now.Token).WithHint("%s", a.Command("resume", info.Name))
		}
		fmt.Fprintf(a.Out, "%s is held by %s, token %d, after %v\n", info.Name, plain.Text(to), now.Token, time.Since(start).Round(time.Millisecond))
		return nil
	})
}

// refusePaused refuses a move that would end a pause, for which there may be a reason.
func (a Admin) refusePaused(name string) error {
	return exitcode.Errorf(exitcode.Refused, "%s is paused: a move would start it again", name).WithHint("%s", a.Command("resume", name))
}

// moveTarget checks the candidate that the user named, or picks the first in line.
func (a Admin) moveTarget(info etcdlock.Info, to string) (string, error) {
	var names []string
	for _, cand := range info.Waiting {
		names = append(names, cand.Name)
		if cand.Name == to {
			return to, nil
		}
	}
	switch {
	case to == info.Holder && to != "":
		return to, nil
	case len(names) == 0:
		return "", exitcode.Errorf(exitcode.Refused, "%s has no other candidate, so a move would only stop it; first start a podmaster with --key %s elsewhere",
			info.Name, info.Name).
			WithHint("%s", a.Command("ls", info.Name))
	case to != "":
		return "", exitcode.Errorf(exitcode.Refused, "%q is not a candidate for %s, only %s: the move would only stop it",
			to, info.Name, plain.Text(strings.Join(names, ", "))).
			WithHint("%s", a.Command("move", info.Name, "--to", names[0]))
	default:
		return names[0], nil
	}
}

// Pause stops a singleton everywhere, after asking.
func (a Admin) Pause(ctx context.Context, name string) error {
	return a.with(ctx, name, func(ctx context.Context, lock *etcdlock.Lock, info etcdlock.Info) error {
		if a.DryRun {
			fmt.Fprintf(a.Out, "would stop %s on %s and keep it off\n", info.Name, plain.OrDash(info.Holder))
			return nil
		}
		if ok, err := a.Confirm(fmt.Sprintf("Stop %s everywhere until `hactl singleton resume %s`?", info.Name, info.Name)); err != nil || !ok {
			return err
		}
		if err := lock.Pause(ctx, a.By); err != nil {
			return a.unreachable(err)
		}
		var watch holderWatch
		now, ok := a.await(ctx, info.Name, func(i etcdlock.Info) bool {
			if !i.Paused {
				return false
			}
			return i.Holder == "" || watch.see(i, lease.Boottime{}.Now()) == dead
		})
		switch {
		case !ok:
			return exitcode.Errorf(exitcode.TimedOut, "the pause of %s is set, but %s still held it after %v, token %d",
				info.Name, plain.OrDash(now.Holder), a.Timeout, now.Token).WithHint("%s", a.Command("ls", info.Name))
		case now.Holder != "":
			fmt.Fprintf(a.Out, "%s is paused; its last holder %s has shown no sign of life for %v\n",
				info.Name, plain.Text(now.Holder), watch.silence.Round(time.Second))
		default:
			fmt.Fprintf(a.Out, "%s is paused\n", info.Name)
		}
		return nil
	})
}

// Resume ends a pause, or cancels a move.
func (a Admin) Resume(ctx context.Context, name string) error {
	return a.with(ctx, name, func(ctx context.Context, lock *etcdlock.Lock, info etcdlock.Info) error {
		if !info.Paused && info.MoveTo == "" {
			fmt.Fprintf(a.Notes, "%s is not paused\n", info.Name)
			return nil
		}
		if a.DryRun {
			fmt.Fprintf(a.Out, "would let %s run again\n", info.Name)
			return nil
		}
		if err := lock.Unpause(ctx); err != nil {
			return a.unreachable(err)
		}
		if len(info.Waiting) == 0 && info.Holder == "" {
			fmt.Fprintf(a.Out, "%s is no longer paused, but has no candidate to run it\n", info.Name)
			return nil
		}
		var watch holderWatch
		watch.see(info, lease.Boottime{}.Now())
		state := unknown
		now, ok := a.await(ctx, info.Name, func(i etcdlock.Info) bool {
			state = watch.see(i, lease.Boottime{}.Now())
			deserted := state == dead && len(i.Waiting) == 0
			return state == alive || deserted
		})
		switch {
		case !ok:
			return exitcode.Errorf(exitcode.TimedOut, "%s is no longer paused, but no candidate took it within %v",
				info.Name, a.Timeout).WithHint("%s", a.Command("ls", info.Name))
		case state == dead:
			fmt.Fprintf(a.Out, "%s is no longer paused, but has no candidate to run it; its last holder %s has shown no sign of life for %v\n",
				info.Name, plain.Text(now.Holder), watch.silence.Round(time.Second))
		default:
			fmt.Fprintf(a.Out, "%s is held by %s, token %d\n", info.Name, plain.Text(now.Holder), now.Token)
		}
		return nil
	})
}
