package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/status/event"
)

// eventsCommand is for masters or, below `hactl dev`, for a dev cluster.
func eventsCommand(e *env, where cli.Flag, open clusterSource) *cli.Command {
	return &cli.Command{
		Name:  "events",
		Usage: "show what happened on the masters, and why",
		Description: "Asks the agents of all masters and prints their events chronologically: decisions of the watchdog and\n" +
			"their results, processes that exited or started, and who typed which command, with its --reason. Each master\n" +
			"keeps its own last 4000 to 8000 events in its /var/lib/hactl/events.jsonl*. Unreachable masters are named\n" +
			"on stderr; this machine's own events are read even without its agent.\n\n" +
			"Exit code 5: no master's events could be read.",
		Flags: []cli.Flag{
			where, jsonFlag("table"), unitFlag("only of this `UNIT` (backup, hactl-etcd, …); a trailing * matches any ending"),
			envStringOr("since", "24h", "how far back: a duration, a time such as '2026-12-29 14:02', or all"),
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, EnvVars: []string{"HACTL_FOLLOW"},
				Usage: "keep printing new events until Ctrl-C; with -o json, one on each line"},
		},
		Action: func(c *cli.Context) error { return runEvents(c, e, open) },
	}
}

// sinceOf reads --since.
func sinceOf(s string, now time.Time) (time.Time, error) {
	if s == "all" {
		return time.Time{}, nil
	}
	t, err := lenient.Past(s, now)
	if err != nil {
		return t, exitcode.Errorf(exitcode.Usage, "--since %q %w", s, err).WithHint("1h, '2026-12-29 14:02:11' in local time, the same followed by UTC, or all")
	}
	return t, nil
}

func runEvents(c *cli.Context, e *env, open clusterSource) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "events takes no argument, got %q", c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	since, err := sinceOf(c.String("since"), time.Now())
	if err != nil {
		return err
	}
	o, err := open(c, e)
	if err != nil {
		return err
	}
	g := o.Events(since, c.String("unit"))
	r, err := g.Next(c.Context)
	if err != nil {
		return err
	}
	for _, s := range r.Unreachable {
		fmt.Fprintf(e.stderr, "no events from %s: %s\n", plain.Text(s.Master), plain.Text(s.Error))
	}
	if !g.Heard() {
		return exitcode.Errorf(exitcode.Unreachable, "no master's events can be read from here").WithHint("hactl status; systemctl status hactl-agent")
	}
	if c.Bool("follow") {
		return g.Follow(c.Context, r, eventStream(e.stdout, asJSON(c)), e.stderr)
	}
	if asJSON(c) {
		return writeJSON(e.stdout, r)
	}
	if unit := c.String("unit"); unit != "" && len(r.Events) == 0 {
		fmt.Fprintf(e.stderr, "no events of %s; %s\n", unit, unitsWithEvents(c.Context, o, since))
	}
	return event.Table(e.stdout, r.Events, true)
}

// unitsWithEvents says which units have events, for a user who may have mistyped one.
func unitsWithEvents(ctx context.Context, o observe.Cluster, since time.Time) string {
	r, err := o.Events(since, "").Next(ctx)
	if err != nil || len(r.Events) == 0 {
		return "nor of any other unit"
	}
	units := make([]string, len(r.Events))
	for i, ev := range r.Events {
		units[i] = plain.Text(ev.Unit)
	}
	slices.Sort(units)
	return "there are events of " + strings.Join(slices.Compact(units), ", ")
}

// eventStream returns a function that prints more events: as rows of one table, or one JSON object on
// each line.
func eventStream(w io.Writer, asJSON bool) func([]event.Event) error {
	head := true
	return func(events []event.Event) error {
		if !asJSON {
			err := event.Table(w, events, head)
			head = false
			return err
		}
		for _, ev := range events {
			if err := json.NewEncoder(w).Encode(ev); err != nil {
				return err
			}
		}
		return nil
	}
}

// eventSource selects the masters whose events are read. It does not load the configuration.
func eventSource(c *cli.Context, e *env) (observe.Cluster, error) {
	if e.foundDev {
		return masterCluster(c, e)
	}
	return seenFrom(layoutOf(c), nil), nil
}
