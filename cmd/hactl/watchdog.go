package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/watchdogs"
)

func watchdogCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "watchdog",
		Usage: "show, pause and resume the watchdog, which restarts hung processes",
		Subcommands: []*cli.Command{
			{
				Name: "status", Usage: "show what the watchdog would do with each unit of this master, and why",
				Description: "One line for each unit: what it would do, the reason, the current failures, and the restarts within\n" +
					"the window; then problems that it cannot solve, such as a nearly full disk or clocks that differ. Exit code 0 if\n" +
					"the watchdogs responded, whatever they say; 5 if none did.",
				Flags:  append(watchdogFlags(), jsonFlag("table")),
				Action: func(c *cli.Context) error { return watchdogDo(c, e, "", watchdogs.Status) },
			},
			{
				Name: "pause", Usage: "restart nothing until `hactl watchdog resume`, or for some time",
				Description: "The watchdog keeps checking and says what it would do. A pause survives restarts of the agent and reboots;\n" +
					"hactl status warns of it.",
				Flags: append(watchdogFlags(), jsonFlag("table"), dryRunFlag(),
					envDuration("for", 0, "how long; 0: until it is resumed"),
					unitFlag("only this `UNIT`, such as kube-apiserver; default: all units")),
				Action: func(c *cli.Context) error {
					if d := c.Duration("for"); d < 0 {
						return exitcode.Errorf(exitcode.Usage, "--for %v: want more than 0", d)
					}
					return watchdogDo(c, e, "pause the watchdog", watchdogs.Pause)
				},
			},
			{
				Name: "resume", Usage: "end a pause",
				Flags:  append(watchdogFlags(), jsonFlag("table"), dryRunFlag(), unitFlag("only this `UNIT`; default: all units")),
				Action: func(c *cli.Context) error { return watchdogDo(c, e, "resume the watchdog", watchdogs.Resume) },
			},
		},
	}
}

func watchdogFlags() []cli.Flag {
	return []cli.Flag{rootFlag(), envBool("all", "on every master, not only on this one")}
}

func unitFlag(usage string) cli.Flag {
	return envString("unit", usage)
}

// watchdogDo calls do, and prints the watchdogs' state. what describes the order for a dry run; it
// is empty if do only asks.
func watchdogDo(c *cli.Context, e *env, what string, do func(context.Context, watchdogs.Options) (*watchdogs.Report, error)) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "%s takes no argument, got %q", c.Command.HelpName, c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	o := watchdogs.Options{Layout: layoutOf(c), All: c.Bool("all"), Unit: c.String("unit"), For: c.Duration("for"), By: by()}
	if what != "" && c.Bool("dry-run") {
		return dryWatchdog(e.stdout, what, o)
	}
	r, err := do(c.Context, o)
	if r == nil {
		return err
	}
	return cmp.Or(printWatchdogs(e.stdout, *r, asJSON(c), time.Now()), err)
}

func dryWatchdog(w io.Writer, what string, o watchdogs.Options) error {
	text := "would " + what
	if o.Unit != "" {
		text += " for " + o.Unit
	}
	if o.For > 0 {
		text += " for " + o.For.String()
	}
	masters, err := watchdogs.Masters(o)
	for _, name := range masters {
		fmt.Fprintf(w, "%s on %s\n", text, name)
	}
	return err
}

func printWatchdogs(w io.Writer, r watchdogs.Report, asJSON bool, now time.Time) error {
	if asJSON {
		return writeJSON(w, r)
	}
	if len(r.Watchdogs) == 0 {
		return nil
	}
	rows := plain.Rows{{"MASTER", "UNIT", "DECISION", "SINCE", "FAILS", "RESTARTS", "NOTE"}}
	for _, s := range r.Watchdogs {
		for _, u := range s.Units {
			since := "-"
			if !u.Since.IsZero() {
				since = now.Sub(u.Since).Truncate(time.Second).String()
			}
			rows.Add(s.Master, u.Unit, u.Action, since, u.Fails, len(u.Restarts), plain.OrDash(pauseNote(s, u.Unit)))
		}
		for _, n := range s.Notices {
			rows.Add(s.Master, n.Name, fmt.Sprintf("warn (%s)", n.Reason), now.Sub(n.Since).Truncate(time.Second), "-", "-", n.Detail)
		}
	}
	for _, s := range r.Unreachable {
		rows.Add(plain.OrDash(s.Master), "-", "unknown", "-", "-", "-", s.Error)
	}
	return plain.Table(w, rows)
}

// pauseNote says whether a unit is paused, and until when.
func pauseNote(s *api.WatchdogStatus, unit string) string {
	for _, key := range []string{unit, ""} {
		if p, ok := s.Pauses[key]; ok {
			return strings.TrimSpace("paused " + p.String())
		}
	}
	return ""
}
