package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

func singletonRmCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "delete the record of a singleton that is no longer used", ArgsUsage: "NAME",
		Description: "Deletes the name's record from etcd. Refused while the singleton has a holder or a candidate, and while it is paused.\n" +
			"If its holder died, the command waits until its term is over, as another candidate would.",
		Flags:  append(singletonFlags(), dryRunFlag(), timeoutFlag(), yesFlag(), jsonFlag("text")),
		Action: func(c *cli.Context) error { return singletonRm(c, e) },
	}
}

func singletonRm(c *cli.Context, e *env) error {
	asJSON, err := wantsJSON(c, "text")
	if err != nil {
		return err
	}
	if c.NArg() != 1 {
		return exitcode.Errorf(exitcode.Usage, "rm takes one name, but got %d arguments", c.NArg()).WithHint("%s", again(c, "ls"))
	}
	client, err := singletonClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	lock, err := client.Lock(c.Args().First())
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	seen, err := unused(ctx, c, lock)
	if err != nil {
		return err
	}
	if !c.Bool("dry-run") {
		if !c.Bool("yes") {
			ok, err := confirm(e, fmt.Sprintf("Delete the record of the singleton %s?", lock.Name()))
			if err != nil || !ok {
				return err
			}
		}
		// The user may have taken a while to answer. Remove notices if the record has changed since.
		ctx, cancel := context.WithTimeout(c.Context, 5*time.Second)
		defer cancel()
		switch err := lock.Remove(ctx, seen); {
		case errors.Is(err, etcdlock.ErrInUse):
			return exitcode.Errorf(exitcode.Refused, "%w: a candidate came in the meantime", err).WithHint("%s", again(c, "ls", lock.Name()))
		case err != nil:
			return unreachable(c, err)
		}
	}
	return tellRemoved(e, lock.Name(), c.Bool("dry-run"), asJSON)
}

func tellRemoved(e *env, name string, dry, asJSON bool) error {
	if asJSON {
		enc := json.NewEncoder(e.stdout)
		enc.SetIndent("", "  ")
		return enc.Encode(map[string]any{"name": name, "removed": !dry})
	}
	word := "removed"
	if dry {
		word = "would remove"
	}
	_, err := fmt.Fprintln(e.stdout, word, name)
	return err
}

// unused returns the record of a singleton that has neither a holder nor candidates, or an error
// that says who uses it.
func unused(ctx context.Context, c *cli.Context, lock *etcdlock.Lock) (lease.Record, error) {
	refuse := func(format string, args ...any) error {
		return exitcode.Errorf(exitcode.Refused, format, args...).WithHint("%s", again(c, "ls", lock.Name()))
	}
	var watch holderWatch
	for {
		rec, err := lock.Read(ctx)
		if err != nil {
			return rec, unreachable(c, err)
		}
		waiting, err := lock.Waiting(ctx)
		if err != nil {
			return rec, unreachable(c, err)
		}
		var names []string
		for _, w := range waiting {
			if w.Name != rec.Holder || rec.Ended {
				names = append(names, plain.Text(w.Name))
			}
		}
		switch held := rec.Token != 0 && !rec.Ended; {
		case rec.Token == 0 && rec.Beat == 0 && rec.Order == 0 && len(names) == 0:
			return rec, exitcode.Errorf(exitcode.Failed, "%q: %w", lock.Name(), errNoSingleton).WithHint("%s", again(c, "ls"))
		case len(names) > 0:
			return rec, refuse("%s is in use: %s would run it; stop podmaster there first", lock.Name(), strings.Join(names, ", "))
		case rec.Paused && etcdlock.Usable(lock.Name()) == nil:
			return rec, exitcode.Errorf(exitcode.Refused, "%s is paused: without its record the next podmaster would start it", lock.Name()).
				WithHint("%s", again(c, "resume", lock.Name()))
		case !held:
			return rec, nil
		}
		info := etcdlock.Info{Holder: rec.Holder, Token: rec.Token, Beat: rec.Beat, TTL: rec.TTL, Delay: rec.LockDelay}
		switch watch.see(info, lease.Boottime{}.Now()) {
		case alive:
			return rec, refuse("%s is in use: %s holds it; stop podmaster there first", lock.Name(), plain.Text(rec.Holder))
		case dead:
			return rec, nil
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return rec, exitcode.Errorf(exitcode.TimedOut, "%s: cannot tell within %v whether its holder %s is still alive",
				lock.Name(), c.Duration("timeout"), plain.Text(rec.Holder)).WithHint("%s", again(c, "ls", lock.Name()))
		}
	}
}
