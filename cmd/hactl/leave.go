package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/worker"
)

func leaveCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "leave",
		Usage: "remove this master or worker from its cluster, without an interruption for clients",
		Description: "Hands over its singletons, lets its API server finish, removes its etcd member and stops everything, the\n" +
			"balancer last. Data and keys stay on the machine. To use it again: hactl reset, then hactl join.\n" +
			"On a terminal it asks first. If it is interrupted, run it again to continue.\n" +
			"Afterwards remove the master from cluster.yaml on the others.\n\n" +
			"Refused (exit code 3), before anything is changed, if the remaining masters would have no safe quorum.\n\n" +
			"On a worker: stops its pods, deletes the node, and disables what would start at the next boot.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "timeout", Value: bootstrapTimeout, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long; run the command again to continue"},
			&cli.BoolFlag{Name: "drain", EnvVars: []string{"HACTL_DRAIN"}, Usage: "on a worker: first move its pods to other nodes, as far as their disruption budgets allow"},
			dryRunFlag(), yesFlag(), jsonFlag("text"), rootFlag(), warningsFlag(),
		},
		Action: func(c *cli.Context) error { return runLeave(c, e) },
	}
}

// errDeclined ends a command whose user has answered no.
var errDeclined = errors.New("declined")

func runLeave(c *cli.Context, e *env) error {
	confirm := confirmer(c, e, proceedUnattended)
	leaveNode := func(ctx context.Context, cfg worker.Config) (*worker.Result, error) {
		if !cfg.DryRun {
			if yes, err := confirm("Remove this machine from its cluster? Its pods are stopped, and its node is deleted."); err != nil || !yes {
				return nil, cmp.Or(err, errDeclined)
			}
			confirm = nil // a master that is also a node is asked once
		}
		return worker.Leave(ctx, cfg)
	}
	done, err := endWorker(c, e, leaveNode, func(ctx context.Context, cfg bootstrap.Config) error {
		_, err := bootstrap.Leave(ctx, cfg)
		return err
	})
	if errors.Is(err, errDeclined) {
		return nil
	}
	if done || err != nil {
		return err
	}
	asJSON, ctx, cfg, end, err := endConfig(c, e)
	if err != nil {
		return err
	}
	defer end()
	cfg.Confirm = confirm
	result, err := bootstrap.Leave(ctx, cfg)
	if err != nil || result == nil {
		return hintsBelow(cfg.Layout.Root, etcdadmin.Explain(err))
	}
	if asJSON {
		return writeJSON(e.stdout, result)
	}
	if !result.DryRun {
		fmt.Fprintf(e.stderr, "%s has left cluster %s. Next: remove it from cluster.yaml on the other masters\n", result.Master, result.Cluster)
	}
	return nil
}

// endConfig reads the flags that leave and reset have in common.
func endConfig(c *cli.Context, e *env) (asJSON bool, _ context.Context, _ bootstrap.Config, done func(), err error) {
	fail := func(err error) (bool, context.Context, bootstrap.Config, func(), error) {
		return false, nil, bootstrap.Config{}, nil, err
	}
	if err := noArguments(c); err != nil {
		return fail(err)
	}
	if asJSON, err = wantsJSON(c, "text"); err != nil {
		return fail(err)
	}
	l := layoutOf(c)
	if err := needsSystemd(c, "for masters of hactl dev: hactl dev stop NAME, or hactl dev down"); err != nil {
		return fail(err)
	}
	cfg, closeSystemd, err := bootstrapConfig(c, e, l)
	if err != nil {
		return fail(err)
	}
	timeout := c.Duration("timeout")
	if timeout <= 0 {
		timeout = 10 * time.Minute
	}
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	return asJSON, ctx, cfg, func() { cancel(); closeSystemd() }, nil
}

// acceptsRoot matches the commands in hints that take --root.
var acceptsRoot = regexp.MustCompile(`\bhactl (leave|reset|join|bootstrap|status|etcd member list)\b`)

// hintsBelow adds --root to the commands in err's hint, so that they work on the same files as
// the command that failed, and not on the machine's own.
func hintsBelow(root string, err error) error {
	var coded *exitcode.Error
	if root == "" || !errors.As(err, &coded) {
		return err
	}
	hint := acceptsRoot.ReplaceAllStringFunc(coded.Hint, func(command string) string { return command + " --root " + plain.Word(root) })
	return exitcode.Errorf(coded.Code, "%w", err).WithHint("%s", hint)
}
