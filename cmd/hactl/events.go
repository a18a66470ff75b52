package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
)

// eventsCommand is for masters or, below `hactl dev`, for a dev cluster.
func eventsCommand(e *env, where cli.Flag, open func(*cli.Context) (statusOptions, error)) *cli.Command {
	return &cli.Command{
		Name:  "events",
		Usage: "show what happened on the masters, and why",
		Description: "Asks the agents of all masters and prints their events in order of time: decisions of the watchdog and\n" +
			"their results, processes that ended or started, and who typed which command, with its --reason. Each master\n" +
			"keeps its own last 4000 to 8000 events in its /var/lib/hactl/events.jsonl. Masters that did not answer are named\n" +
			"on stderr; this machine's own events are read even without its agent.\n\n" +
			"Exit code 5: no master's events could be read.",
		Flags: []cli.Flag{
			where, jsonFlag("table"), unitFlag("only of this `UNIT` (backup, hactl-etcd, …); a trailing * matches any ending"),
			&cli.StringFlag{Name: "since", Value: "24h", EnvVars: []string{"HACTL_SINCE"}, Usage: "how far back: a duration, a time (RFC 3339), or all"},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, EnvVars: []string{"HACTL_FOLLOW"}, Usage: "keep printing new events until Ctrl-C; with -o json, one on each line"},
		},
		Action: func(c *cli.Context) error { return runEvents(c, e, open) },
	}
}

// sinceOf reads --since.
func sinceOf(s string, now time.Time) (time.Time, error) {
	if s == "all" {
		return time.Time{}, nil
	}
	if d, err := lenient.Duration(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return t, exitcode.Errorf(exitcode.Usage, "--since %q: want a duration as in 1h, a time as in 2026-11-22T12:00:00Z, or all", s)
	}
	return t, nil
}

// eventReport is what `hactl events -o json` prints.
type eventReport struct {
	Events      []event.Event  `json:"events"`
	Unreachable []event.Silent `json:"unreachable"`
}

func runEvents(c *cli.Context, e *env, open func(*cli.Context) (statusOptions, error)) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "events takes no argument, got %q", c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	since, err := sinceOf(c.String("since"), time.Now())
	if err != nil {
		return err
	}
	o, err := open(c)
	if err != nil {
		return err
	}
	g := newEventGatherer(o, since, c.String("unit"))
	r, err := g.gather(c.Context)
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
		return g.follow(c.Context, e, asJSON, r)
	}
	if asJSON {
		enc := json.NewEncoder(e.stdout)
		enc.SetIndent("", "  ")
		return enc.Encode(r)
	}
	if unit := c.String("unit"); unit != "" && len(r.Events) == 0 {
		fmt.Fprintf(e.stderr, "no events of %s; %s\n", unit, unitsWithEvents(c.Context, o, since))
	}
	return printEvents(e.stdout, r.Events, true)
}

// unitsWithEvents says which units have events, for a user who may have mistyped one.
func unitsWithEvents(ctx context.Context, o statusOptions, since time.Time) string {
	r, err := newEventGatherer(o, since, "").gather(ctx)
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

// eventGatherer asks the masters that are configured at the moment, and reads the files of this
// machine's masters even without their agents.
type eventGatherer struct {
	layout layout.Layout
	locals map[string]layout.Layout // all masters of hactl dev; nil: the one of layout
	event.Gatherer
}

func newEventGatherer(o statusOptions, since time.Time, unit string) *eventGatherer {
	return &eventGatherer{o.layout, o.locals, event.Gatherer{Since: since, Unit: unit}}
}

func (g *eventGatherer) gather(ctx context.Context) (eventReport, error) {
	cluster, err := config.Load(g.layout)
	if err != nil {
		return eventReport{[]event.Event{}, []event.Silent{}}, err
	}
	agents, err := agentsOf(g.layout, true)
	if err != nil {
		return eventReport{[]event.Event{}, []event.Silent{}}, err
	}
	at, names := map[string]agentAt{}, []string{}
	for _, a := range agents {
		at[a.master], names = a, append(names, a.master)
	}
	locals := g.locals
	if locals == nil {
		locals = collect.Locals(cluster, g.layout)
	}
	g.Ask = func(ctx context.Context, name string, q event.Query) ([]event.Event, error) {
		events, errs := askAgents(ctx, []agentAt{at[name]}, func(ctx context.Context, a agentAt) ([]event.Event, error) { return a.client.Events(ctx, q) })
		if local, here := locals[name]; errs[0] != nil && here {
			if read, err := event.Read(local.EventsFile(), q); err == nil {
				return read, nil
			}
		}
		return events[0], errs[0]
	}
	var r eventReport
	r.Events, r.Unreachable = g.Gather(ctx, names)
	return r, nil
}

// follow prints the events in r, and then new ones until ctx ends.
func (g *eventGatherer) follow(ctx context.Context, e *env, asJSON bool, r eventReport) error {
	silent := map[string]bool{}
	for _, s := range r.Unreachable {
		silent[s.Master] = true
	}
	first := true
	for {
		if asJSON {
			enc := json.NewEncoder(e.stdout)
			for _, ev := range r.Events {
				if err := enc.Encode(ev); err != nil {
					return err
				}
			}
		} else if err := printEvents(e.stdout, r.Events, first); err != nil {
			return err
		}
		first = false
		if !sleep.For(ctx, time.Second) {
			return nil
		}
		var err error
		if r, err = g.gather(ctx); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		now := map[string]bool{}
		for _, s := range r.Unreachable {
			now[s.Master] = true
			if !silent[s.Master] {
				fmt.Fprintf(e.stderr, "no more events from %s: %s\n", plain.Text(s.Master), plain.Text(s.Error))
			}
		}
		for m := range silent {
			if !now[m] {
				fmt.Fprintf(e.stderr, "events from %s again\n", m)
			}
		}
		silent = now
	}
}

// longResult is the longest result that is printed in its own column. A longer one is an error
// message: it goes into the last column, where it does not push others out of sight.
const longResult = 20

func printEvents(w io.Writer, events []event.Event, head bool) error {
	var rows plain.Rows
	if head {
		rows.Add("TIME", "MASTER", "BY", "UNIT", "ACTION", "REASON", "RESULT", "DETAIL")
	}
	for _, ev := range events {
		result, detail := ev.Result, ev.Detail
		if utf8.RuneCountInString(result) > longResult {
			result, detail = "failed", strings.TrimPrefix(detail+": "+result, ": ")
		}
		result = dash(result)
		if ev.Took > 0 {
			result += fmt.Sprintf(" after %.1fs", ev.Took)
		}
		rows.Add(ev.Time.UTC().Format("2006-01-02T15:04:05.000Z"), ev.Master, cmp.Or(ev.By, ev.Source, "-"), ev.Unit, ev.Action, dash(ev.Reason), result, dash(detail))
	}
	return plain.Table(w, rows)
}
