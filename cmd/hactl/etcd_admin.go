package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/master"
)

// etcdAdminFlags are common to the commands that ask or change the members.
func etcdAdminFlags(more ...cli.Flag) []cli.Flag { return etcdFlags(5*time.Minute, more...) }

// etcdDefragFlags are for commands that defragment: five members of 8 GiB on slow disks, one
// after the other, take most of an hour.
func etcdDefragFlags(more ...cli.Flag) []cli.Flag { return etcdFlags(time.Hour, more...) }

func etcdFlags(timeout time.Duration, more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{rootFlag(), envDuration("timeout", timeout, "give up after this long")}, more...)
}

// etcdTool is what the etcd commands share.
type etcdTool struct {
	*etcdadmin.Admin
	env     *env
	cluster *config.Cluster
	layout  layout.Layout
	arg     string // the argument, if there is one
	confirm func(question string) (bool, error)
	json    bool // -o json
	dryRun  bool
}

// etcdAction turns f into a command's action: it checks the number of arguments and --output,
// applies --timeout, and adds exit codes and hints to errors.
func etcdAction(e *env, args int, f func(context.Context, etcdTool) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() != args {
			return exitcode.Errorf(exitcode.Usage, "got %d arguments, want %d", c.NArg(), args).WithHint("%s --help", c.Command.HelpName)
		}
		l := layoutOf(c)
		cluster, err := config.Load(l)
		if err != nil {
			return err
		}
		tlsConfig, err := master.EtcdTLS(l)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
		defer cancel()
		return l.RootHints(etcdadmin.Explain(f(ctx, etcdTool{
			Admin: etcdadmin.New(etcdadmin.Config{
				Endpoints: cluster.EtcdClientURLs(), TLS: tlsConfig, StateDir: l.State(), Kubernetes: etcdconf.KubernetesKeysOf(cluster),
				Waiting: func(why string) { fmt.Fprintln(e.stderr, "waiting for", plain.Text(why)) },
			}),
			env: e, cluster: cluster, layout: l, arg: c.Args().First(), json: asJSON(c), dryRun: c.Bool("dry-run"),
			confirm: confirmer(c, e, refuseUnattended),
		})))
	}
}

// say prints a message to stderr, away from the data.
func (t etcdTool) say(format string, args ...any) {
	fmt.Fprintln(t.env.stderr, plain.Text(fmt.Sprintf(format, args...)))
}

// proceed prints the steps, and reports whether to take them: not in a dry run, and only after a yes
// if there is a question.
func (t etcdTool) proceed(question string, steps ...etcdadmin.Step) (bool, error) {
	for _, s := range steps {
		t.say("%s", s)
	}
	switch {
	case t.dryRun:
		return false, t.endDryRun()
	case question == "":
		return true, nil
	}
	return t.confirm(question)
}

func (t etcdTool) endDryRun() error {
	_, err := fmt.Fprintln(t.env.stderr, "dry run: nothing was changed")
	return err
}

// etcdBytes formats a size for display: 8.0 GiB.
func etcdBytes(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	f, i := float64(n)/unit, 0
	for f >= unit && i < 4 {
		f /= unit
		i++
	}
	return fmt.Sprintf("%.1f %ciB", f, "KMGTP"[i])
}
