package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/lb"
)

func lbCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "lb",
		Usage: "run and control the load balancer in front of the API servers",
		Subcommands: []*cli.Command{
			lbRunCommand(e),
			lbStatusCommand(e),
			lbDrainCommand(e, true),
			lbDrainCommand(e, false),
			lbPodsCommand(e),
		},
	}
}

// adminFlag names a balancer's admin socket.
func adminFlag() cli.Flag {
	return envString("admin", "admin socket, unix:PATH; default: run/hactl/lb.sock under --root")
}

func adminPath(c *cli.Context) (string, error) {
	s := c.String("admin")
	if s == "" {
		return layoutOf(c).LBAdminSocket(), nil
	}
	path, ok := strings.CutPrefix(s, "unix:")
	if !ok || path == "" {
		return "", exitcode.Errorf(exitcode.Usage, "--admin %q: want unix:PATH", s)
	}
	return path, nil
}

func lbClient(c *cli.Context) (*lb.Client, error) {
	path, err := adminPath(c)
	if err != nil {
		return nil, err
	}
	return lb.NewClient(path), nil
}

// lbHint is a command for the balancer that c addresses.
func lbHint(c *cli.Context, words string) string {
	hint := "hactl lb " + words
	for _, name := range []string{"root", "admin"} {
		if c.IsSet(name) {
			hint += " --" + name + " " + plain.Word(c.String(name))
		}
	}
	return hint
}

// lbFailed adds an exit code and a hint to the error of a call to the balancer.
func lbFailed(c *cli.Context, err error) error {
	switch {
	case errors.Is(err, lb.ErrNoBackend):
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("%s", lbHint(c, "status"))
	case errors.Is(err, lb.ErrLastBackend):
		return exitcode.Errorf(exitcode.Refused, "drain %s: %w: every new connection would fail", c.Args().First(), err).
			WithHint("%s; or the same command with --force", lbHint(c, "status"))
	case errors.Is(err, lb.ErrHandingOver):
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("try again in a moment")
	}
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("is it running, and is --root or --admin right? systemctl status hactl-lb")
}

func lbStatusCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show the backends and their state",
		Flags: []cli.Flag{
			rootFlag(), adminFlag(),
			jsonFlagWithoutEnv("table"),
		},
		Action: func(c *cli.Context) error {
			client, err := lbClient(c)
			if err != nil {
				return err
			}
			s, err := client.Status(c.Context)
			if err != nil {
				return lbFailed(c, err)
			}
			if asJSON(c) {
				err = writeEscapedJSON(e.stdout, s)
			} else {
				err = printLBStatus(e.stdout, s, time.Now())
			}
			if err == nil && !s.Ready {
				err = exitcode.Errorf(exitcode.Unhealthy, "not ready: %s", s.Why)
			}
			return err
		},
	}
}

func printLBStatus(w io.Writer, s lb.Status, now time.Time) error {
	ready := "ready"
	if !s.Ready {
		ready = "not ready: " + s.Why
	}
	fmt.Fprintf(w, "%s  %s  listens on %s, check %s, up %s\n",
		plain.Text(s.Name), plain.Text(ready), plain.Text(strings.Join(s.Listen, ", ")), plain.Text(s.Check), since(s.Started, now))
	fmt.Fprintf(w, "connections %d of %d, accepted %d, retries %d, replays %d, shed %d\n",
		s.Counts.Open, s.MaxConns, s.Counts.Accepted, s.Counts.Retries, s.Counts.Replays, s.Counts.Shed)
	if s.ListFrom == "disk" {
		fmt.Fprintln(w, "the list of backends comes from the copy on disk")
	}
	if s.ListErr != "" {
		fmt.Fprintf(w, "the newest list of backends was rejected:%s\n", indented(s.ListErr))
	}
	for _, n := range s.Unresolved {
		left := "it has no address and gets no connection"
		if n.Addresses > 0 {
			left = fmt.Sprintf("its last known addresses (%d) are still used", n.Addresses)
		}
		fmt.Fprintf(w, "backend %s (%s) cannot be looked up, %s: %s\n", plain.Text(n.Name), plain.Text(n.Address), left, plain.Text(n.Err))
	}
	if s.FilesErr != "" {
		fmt.Fprintf(w, "a file for the health checks cannot be used now, its last content still applies: %s\n", plain.Text(s.FilesErr))
	}
	fmt.Fprintln(w)
	rows := plain.Rows{{"BACKEND", "ADDRESS", "STATE", "SINCE", "CONNS", "TOTAL", "UP", "DOWN", "FAILED", "REPLAYED", "PROBE", "WHY"}}
	for _, b := range s.Backends {
		rows.Add(b.Name, b.Address, stateWord(b), since(b.Since, now), b.Connections, b.Total, size(b.BytesUp), size(b.BytesDown),
			b.Failed, b.Replayed, fmt.Sprintf("%.1fms", b.Probe.TookMS), cmp.Or(b.Why, "-"))
	}
	return plain.Table(w, rows)
}

// indented puts each of several lines on a line of its own, below the one that introduces them.
func indented(s string) string {
	if !strings.Contains(s, "\n") {
		return " " + plain.Line(s)
	}
	text := ""
	for line := range strings.SplitSeq(s, "\n") {
		text += "\n  " + plain.Line(line)
	}
	return text
}

func stateWord(b lb.BackendStatus) string {
	switch {
	case b.Removed:
		return "removed"
	case b.Drained:
		return "drained"
	case b.Foreign:
		return "foreign"
	case b.Distrusted:
		return "distrusted"
	}
	return b.State.String()
}

// since formats an age: to the second below an hour, to the minute below two days, then in days.
func since(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	d := now.Sub(t).Round(time.Second)
	switch {
	case d < time.Hour:
		return d.String()
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return strconv.Itoa(int(d.Hours()/24)) + "d"
}

func size(n int64) string {
	const unit = 1024
	if n < unit {
		return strconv.FormatInt(n, 10) + "B"
	}
	v, suffix := float64(n), ""
	for _, s := range []string{"Ki", "Mi", "Gi", "Ti"} {
		if v < unit {
			break
		}
		v, suffix = v/unit, s
	}
	return strconv.FormatFloat(v, 'f', 1, 64) + suffix
}

func lbDrainCommand(e *env, drain bool) *cli.Command {
	name, usage := "undrain", "send new connections to a drained backend again"
	if drain {
		name, usage = "drain", "send a backend no new connections; the old ones continue"
	}
	flags := []cli.Flag{rootFlag(), adminFlag(), dryRunFlag()}
	if drain {
		flags = append(flags,
			&cli.BoolFlag{Name: "force", Usage: "drain it even if no other backend is usable, so that new connections fail"},
			&cli.BoolFlag{Name: "wait", Usage: "wait until its last connection has ended"},
			&cli.DurationFlag{Name: "timeout", Value: 10 * time.Minute, Usage: "how long --wait waits"})
	}
	return &cli.Command{
		Name: name, Usage: usage, ArgsUsage: "BACKEND", Flags: flags,
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return exitcode.Errorf(exitcode.Usage, "want the name or address of one backend").WithHint("%s", lbHint(c, "status"))
			}
			client, err := lbClient(c)
			if err != nil {
				return err
			}
			backend, do := c.Args().First(), client.Undrain
			switch {
			case c.Bool("dry-run"):
				if err := client.CheckDrain(c.Context, backend, drain && !c.Bool("force")); err != nil {
					return lbFailed(c, err)
				}
				fmt.Fprintf(e.stderr, "would %s %s\n", name, backend)
				return nil
			case drain && c.Bool("force"):
				do = client.Drain
			case drain:
				do = client.DrainSafely
			}
			if err := do(c.Context, backend); err != nil {
				return lbFailed(c, err)
			}
			s, err := client.Status(c.Context)
			if err != nil {
				return lbFailed(c, err)
			}
			fmt.Fprintln(e.stderr, drainWords(s, backend, drain))
			if drain && c.Bool("wait") {
				return waitDrained(c, e.stderr, client, backend)
			}
			return nil
		},
	}
}

// drainWords describes the result of drain or undrain.
func drainWords(s lb.Status, backend string, drain bool) string {
	if drain {
		words := fmt.Sprintf("%s: drained, gets no new connections, %s left", backend, connections(s.Connections(backend)))
		if !s.Ready {
			words += "; no other backend is usable"
		}
		return words
	}
	for _, b := range s.Backends {
		if b.Is(backend) && !b.Removed && !b.Usable {
			return fmt.Sprintf("%s: no longer drained, but %s is %s: %s", backend, b.Address, stateWord(b), b.Why)
		}
	}
	return backend + ": no longer drained, gets new connections"
}

func connections(n int64) string {
	if n == 1 {
		return "1 connection"
	}
	return strconv.FormatInt(n, 10) + " connections"
}

// waitDrained reports a backend's connections until it has none left.
func waitDrained(c *cli.Context, talk io.Writer, client *lb.Client, backend string) error {
	timeout := c.Duration("timeout")
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	defer cancel()
	last := int64(-1)
	err := client.WaitIdle(ctx, backend, func(left int64) {
		fmt.Fprintf(talk, "%s: %s left\n", backend, connections(left))
		last = left
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() == nil:
		return lbFailed(c, err)
	}
	return exitcode.Errorf(exitcode.TimedOut, "%s still has %s after %v", backend, connections(last), timeout).
		WithHint("%s", lbHint(c, "undrain")+" "+plain.Word(backend))
}
