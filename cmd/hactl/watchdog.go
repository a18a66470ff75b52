package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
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
				Flags: append(watchdogFlags(), jsonFlag("table")),
				Action: func(c *cli.Context) error {
					return watchdogDo(c, e, "", func(ctx context.Context, a *api.Client) (*api.WatchdogStatus, error) { return a.Watchdog(ctx) })
				},
			},
			{
				Name: "pause", Usage: "restart nothing until `hactl watchdog resume`, or for some time",
				Description: "The watchdog keeps checking and says what it would do. A pause survives restarts of the agent and reboots;\n" +
					"hactl status warns of it.",
				Flags: append(watchdogFlags(), jsonFlag("table"), dryRunFlag(),
					&cli.DurationFlag{Name: "for", EnvVars: []string{"HACTL_FOR"}, Usage: "how long; 0: until it is resumed"},
					unitFlag("only this `UNIT`, such as kube-apiserver; default: all units")),
				Action: func(c *cli.Context) error {
					o := api.PauseOrder{Unit: c.String("unit"), Seconds: c.Duration("for").Seconds(), By: by()}
					if o.Seconds < 0 {
						return exitcode.Errorf(exitcode.Usage, "--for %v: want more than 0", c.Duration("for"))
					}
					return watchdogDo(c, e, "pause the watchdog", func(ctx context.Context, a *api.Client) (*api.WatchdogStatus, error) {
						return a.PauseWatchdog(ctx, o)
					})
				},
			},
			{
				Name: "resume", Usage: "end a pause",
				Flags: append(watchdogFlags(), jsonFlag("table"), dryRunFlag(), unitFlag("only this `UNIT`; default: all units")),
				Action: func(c *cli.Context) error {
					o := api.PauseOrder{Unit: c.String("unit"), By: by()}
					return watchdogDo(c, e, "resume the watchdog", func(ctx context.Context, a *api.Client) (*api.WatchdogStatus, error) {
						return a.ResumeWatchdog(ctx, o)
					})
				},
			},
		},
	}
}

func watchdogFlags() []cli.Flag {
	return []cli.Flag{rootFlag(), &cli.BoolFlag{Name: "all", EnvVars: []string{"HACTL_ALL"}, Usage: "on every master, not only on this one"}}
}

func unitFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: "unit", EnvVars: []string{"HACTL_UNIT"}, Usage: usage}
}

// agentTimeout is how long one agent may take to answer a command.
const agentTimeout = 3 * time.Second

// agentAt is the agent of one master, or the reason why it cannot be called.
type agentAt struct {
	master string // empty: this machine, whose answer will contain the name
	client *api.Client
	err    error
}

// agentsOf returns the agents that a command is for: this machine's, through its socket, or all
// masters', over the network.
func agentsOf(l layout.Layout, all bool) ([]agentAt, error) {
	if !all {
		client, err := api.NewClient(api.ClientConfig{Socket: l.AgentSocket()})
		return []agentAt{{client: client, err: err}}, nil
	}
	cluster, err := config.Load(l)
	if err != nil {
		return nil, err
	}
	var agents []agentAt
	for _, m := range cluster.Masters {
		a := agentAt{master: m.Name}
		a.client, a.err = api.ClientOf(l, cluster, m)
		agents = append(agents, a)
	}
	return agents, nil
}

// askAgents calls all agents at the same time and returns the answers in their order.
func askAgents[T any](ctx context.Context, agents []agentAt, ask func(context.Context, agentAt) (T, error)) ([]T, []error) {
	values, errs := make([]T, len(agents)), make([]error, len(agents))
	var wg sync.WaitGroup
	for i, a := range agents {
		if a.err != nil {
			errs[i] = a.err
			continue
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, agentTimeout)
			defer cancel()
			values[i], errs[i] = ask(ctx, a)
			a.client.Close()
		})
	}
	wg.Wait()
	return values, errs
}

// silentAgent is a master whose agent did not answer.
type silentAgent struct {
	Master string `json:"master,omitempty"`
	Error  string `json:"error"`
}

// watchdogReport is what `hactl watchdog -o json` prints.
type watchdogReport struct {
	Watchdogs   []*api.WatchdogStatus `json:"watchdogs"`
	Unreachable []silentAgent         `json:"unreachable"`
}

// watchdogDo asks the watchdogs or, unless what is empty, gives them an order. Then it prints
// their state.
func watchdogDo(c *cli.Context, e *env, what string, ask func(context.Context, *api.Client) (*api.WatchdogStatus, error)) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "%s takes no argument, got %q", c.Command.HelpName, c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	agents, err := agentsOf(layoutOf(c), c.Bool("all"))
	if err != nil {
		return err
	}
	if what != "" && c.Bool("dry-run") {
		return dryWatchdog(e, what, c.String("unit"), c.Duration("for"), agents)
	}
	statuses, errs := askAgents(c.Context, agents, func(ctx context.Context, a agentAt) (*api.WatchdogStatus, error) { return ask(ctx, a.client) })
	r := watchdogReport{Watchdogs: []*api.WatchdogStatus{}, Unreachable: []silentAgent{}}
	for i, err := range errs {
		if err == nil {
			r.Watchdogs = append(r.Watchdogs, statuses[i])
			continue
		}
		var refused *api.Error
		if errors.As(err, &refused) && refused.Code == 404 && c.String("unit") != "" {
			return exitcode.Errorf(exitcode.Usage, "%s", refused.Text).WithHint("hactl watchdog status")
		}
		r.Unreachable = append(r.Unreachable, silentAgent{agents[i].master, err.Error()})
	}
	if err := printWatchdogs(e.stdout, r, asJSON, time.Now()); err != nil {
		return err
	}
	return unreachableAgents(r.Unreachable, len(r.Watchdogs), what != "")
}

func dryWatchdog(e *env, what, unit string, d time.Duration, agents []agentAt) error {
	text := "would " + what
	if unit != "" {
		text += " for " + unit
	}
	if d > 0 {
		text += " for " + d.String()
	}
	for _, a := range agents {
		where := a.master
		if where == "" {
			where = "this master"
		}
		fmt.Fprintf(e.stdout, "%s on %s\n", text, where)
	}
	return nil
}

// unreachableAgents is the error about agents that did not answer. An order must reach all of
// them.
func unreachableAgents(silent []silentAgent, answered int, order bool) error {
	if len(silent) == 0 || answered > 0 && !order {
		return nil
	}
	var names []string
	for _, s := range silent {
		name := s.Master
		if name == "" {
			name = "this master"
		}
		names = append(names, name+": "+s.Error)
	}
	return exitcode.Errorf(exitcode.Unreachable, "no answer from the agent of %s", strings.Join(names, "; ")).
		WithHint("systemctl status hactl-agent; hactl status")
}

func printWatchdogs(w io.Writer, r watchdogReport, asJSON bool, now time.Time) error {
	if asJSON {
		return writeJSON(w, r)
	}
	if len(r.Watchdogs) == 0 {
		return nil
	}
	var rows plain.Rows
	rows.Add("MASTER", "UNIT", "DECISION", "SINCE", "FAILS", "RESTARTS", "NOTE")
	for _, s := range r.Watchdogs {
		for _, u := range s.Units {
			since := "-"
			if !u.Since.IsZero() {
				since = now.Sub(u.Since).Truncate(time.Second).String()
			}
			rows.Add(s.Master, u.Unit, u.Action, since, u.Fails, len(u.Restarts), dash(pauseNote(s, u.Unit)))
		}
		for _, n := range s.Notices {
			rows.Add(s.Master, n.Name, fmt.Sprintf("warn (%s)", n.Reason), now.Sub(n.Since).Truncate(time.Second), "-", "-", n.Detail)
		}
	}
	for _, s := range r.Unreachable {
		rows.Add(dash(s.Master), "-", "unknown", "-", "-", "-", s.Error)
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
