package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/netcheck"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/units/systemd"
)

// workerFlags are the flags of hactl join for workers.
func workerFlags() []cli.Flag {
	return []cli.Flag{
		envBool("worker", "make this machine a worker, or let a master also run pods; TOKEN comes from hactl token create --worker"),
		envFile("token-file", "with --worker: `FILE` with the token, instead of the argument; -: standard input"),
		envList("label", "with --worker: a label of the node, `KEY=VALUE` (repeatable)"),
		envList("taint", "with --worker: a taint of the new node, `KEY=VALUE:EFFECT` (repeatable)"),
		envString("node-ip", "with --worker: the node's `IP`, or two with a comma; empty: the one in cluster.yaml, else the one that reaches the masters"),
		envFile("runtime-socket", "with --worker: the container runtime's `SOCKET`; empty: the one found"),
		&cli.StringFlag{Name: "kubelet",
			Usage: "with --worker: switch to the kubelet of `VERSION`, from hactl-node or hactl kube get --kubelet; drain the node first"},
		envBool("no-wait", "with --worker: do not wait until the node is ready"),
		&cli.BoolFlag{Name: "register-only", Hidden: true, Usage: "for hactl apply: only wait until the node is registered"},
	}
}

// onlyWorkers rejects flags and arguments that only make sense with --worker.
func onlyWorkers(c *cli.Context) error {
	for _, f := range workerFlags()[1:] {
		if name := f.Names()[0]; c.IsSet(name) {
			return exitcode.Errorf(exitcode.Usage, "--%s only goes with --worker", name).WithHint("hactl join --worker --help")
		}
	}
	if strings.HasPrefix(c.Args().First(), joining.TicketPrefix) {
		return exitcode.Errorf(exitcode.Usage, "this is a token for workers").WithHint("hactl join --worker TOKEN")
	}
	return noArguments(c)
}

func joinWorker(c *cli.Context, e *env) error {
	for _, name := range []string{"in-place-of", "lost-for", "allow-even"} {
		if c.IsSet(name) {
			return exitcode.Errorf(exitcode.Usage, "--%s is for masters, and cannot be used with --worker", name).WithHint("hactl join --worker --help")
		}
	}
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "want one token, got %d arguments", c.NArg()).WithHint("hactl join --worker TOKEN")
	}
	cfg, done, err := workerConfig(c, e)
	if err != nil {
		return err
	}
	defer done()
	if cfg.Ticket, err = givenTicket(c, e); err != nil {
		return err
	}
	cfg.Name, cfg.Socket, cfg.NoWait = c.String("name"), c.String("runtime-socket"), c.Bool("no-wait")
	cfg.RegisterOnly = c.Bool("register-only")
	cfg.Labels, cfg.Taints, cfg.NodeIP, cfg.Kubelet = c.StringSlice("label"), c.StringSlice("taint"), c.String("node-ip"), c.String("kubelet")
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	result, err := worker.Join(ctx, cfg)
	if err != nil {
		return err
	}
	if asJSON(c) {
		return writeJSON(e.stdout, result)
	}
	if result.DryRun {
		fmt.Fprintln(e.stderr, "dry run: nothing was changed")
	}
	return nil
}

// workerConfig is what join, leave and reset of a worker have in common.
func workerConfig(c *cli.Context, e *env) (worker.Config, func(), error) {
	fail := func(err error) (worker.Config, func(), error) { return worker.Config{}, nil, err }
	l := layoutOf(c)
	if !systemdRuns(l) && !c.Bool("dry-run") {
		return fail(exitcode.Errorf(exitcode.Usage, "--root needs --dry-run: a worker is a whole machine"))
	}
	ignore := c.StringSlice("ignore-preflight")
	if err := preflight.CheckIgnore(ignore); err != nil {
		return fail(exitcode.Errorf(exitcode.Usage, "--ignore-preflight: %w", err))
	}
	self, err := hactlBinary()
	if err != nil {
		return fail(err)
	}
	units, err := systemd.New(systemd.Config{})
	if err != nil {
		return fail(err)
	}
	return worker.Config{
		Layout: l, DryRun: c.Bool("dry-run"), Hactl: self, Ignore: ignore, Host: units,
		Balancer: worker.SystemdBalancer(units, l, self), Prove: netcheck.Run,
		Journaled: killAt(e), Progress: e.stderr,
	}, units.Close, nil
}

// givenTicket reads the token that the user gave, if any.
func givenTicket(c *cli.Context, e *env) (*joining.Ticket, error) {
	text, file := c.Args().First(), c.String("token-file")
	switch {
	case text != "" && file != "":
		return nil, exitcode.Errorf(exitcode.Usage, "want the token as the argument or in --token-file, not both")
	case file != "":
		read := func() ([]byte, error) { return os.ReadFile(file) }
		if file == "-" {
			read = func() ([]byte, error) { return io.ReadAll(io.LimitReader(e.stdin, 1<<20)) }
		}
		data, err := read()
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "--token-file: %w", err)
		}
		text = string(data)
	case text == "":
		return nil, nil
	}
	t, err := joining.ParseTicket(text)
	if err == nil && !t.Until.IsZero() && time.Now().After(t.Until) {
		err = fmt.Errorf("it expired at %s", t.Until.Format(time.RFC3339))
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "the token: %w", err).WithHint("hactl token create --worker, on a master")
	}
	return &t, nil
}

func configFetchCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "fetch",
		Usage: "on a worker: update the list of masters from the cluster",
		Description: "Writes /etc/hactl/cluster.yaml, from which the worker's balancer learns the masters, and the CA of the API servers. While\n" +
			"that CA is being replaced, the kubelet gets certificates of the new one. The timer hactl-config.timer runs this every minute.\n" +
			"If the nodes' settings in cluster.yaml have changed, it starts hactl-rejoin.service, which applies them.\n" +
			"--dry-run lists the files that would change; it does not check the kubelet's certificates.",
		Flags:  []cli.Flag{rootFlag(), dryRunFlag()},
		Before: noArguments,
		Action: func(c *cli.Context) error {
			units, err := systemd.New(systemd.Config{})
			if err != nil {
				return err
			}
			defer units.Close()
			dryRun, verb := c.Bool("dry-run"), "changed"
			if dryRun {
				verb = "would change"
			}
			changed, err := worker.Fetch(c.Context, layoutOf(c), units, dryRun)
			for _, file := range changed {
				fmt.Fprintln(e.stderr, file, verb)
			}
			return err
		},
	}
}
