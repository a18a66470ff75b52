package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
)

// fleetFlags have no environment variables: HACTL_ALL and HACTL_TIMEOUT are set for other commands.
func fleetFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "all", Usage: "one line for each context; exit code 4 unless all are healthy, 5 if none reports"},
		&cli.IntFlag{Name: "parallel", Value: 128, Usage: "with --all: ask `N` clusters at a time"},
		&cli.DurationFlag{Name: "login-timeout", Value: 4 * time.Second, Usage: "with --all: give up on a cluster if no master accepts the login in this time"},
	}
}

func statusAll(c *cli.Context, e *env) error {
	if err := checkOutput(c, "table"); err != nil {
		return err
	}
	for _, flag := range []string{"context", "via", "root", "watch", "front-door"} {
		if c.IsSet(flag) {
			return exitcode.Errorf(exitcode.Usage, "--all cannot be used with --%s", flag).WithHint("hactl status --help")
		}
	}
	fleet := relay.Fleet{Getenv: e.getenv, Parallel: c.Int("parallel"), Login: c.Duration("login-timeout")}
	if fleet.Parallel < 1 || fleet.Login <= 0 {
		return exitcode.Errorf(exitcode.Usage, "--parallel and --login-timeout must be more than 0")
	}
	all, err := contexts.List(e.getenv)
	if err != nil {
		return err
	} else if len(all) == 0 {
		return exitcode.Errorf(exitcode.Usage, "there is no context").WithHint("hactl context add FILE, with a cluster's cluster.yaml")
	}
	ssh := sshConfig(c, e)
	ssh.Batch, ssh.Connect = true, fleet.Login
	if c.String("sudo-password-file") == "" {
		ssh.Password = func() (string, error) { return "", fmt.Errorf("%w: sudo needs --sudo-password-file", remote.ErrLogin) }
	}
	if fleet.Session, err = remote.Open(ssh); err != nil {
		return err
	}
	defer fleet.Session.Close()
	sums, err := fleet.Status(c.Context, all)
	switch {
	case err != nil:
		return err
	case asJSON(c):
		err = writeJSON(e.stdout, map[string]any{"clusters": sums})
	default:
		err = printFleet(e, sums)
	}
	return cmp.Or(err, fleetError(sums))
}

func printFleet(e *env, sums []relay.Summary) error {
	rows := plain.Rows{{"CONTEXT", "HEALTH", "MASTERS", "REASON"}}
	for _, s := range sums {
		masters, why := "-", s.Error
		if s.Verdict != relay.Unknown {
			masters = fmt.Sprintf("%d/%d", s.Reachable, s.Masters)
		}
		if len(s.Reasons) > 0 {
			why = s.Reasons[0].Text
		}
		if len(s.Reasons) > 1 {
			why += fmt.Sprintf(" (and %d more)", len(s.Reasons)-1)
		}
		rows.Add(s.Context, s.Verdict, masters, plain.OrDash(why))
	}
	return plain.Table(e.stdout, rows)
}

func fleetError(sums []relay.Summary) error {
	total := len(sums)
	bad := slices.DeleteFunc(slices.Clone(sums), func(s relay.Summary) bool { return s.Verdict == status.Healthy })
	if len(bad) == 0 {
		return nil
	}
	err := exitcode.Errorf(exitcode.Unhealthy, "not healthy: %d of %d clusters", len(bad), total)
	if !slices.ContainsFunc(sums, func(s relay.Summary) bool { return s.Verdict != relay.Unknown }) {
		err = exitcode.Errorf(exitcode.Unreachable, "no cluster has reported")
	}
	return err.WithHint("hactl status --context %s", bad[0].Context)
}
