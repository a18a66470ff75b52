package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/jointoken"
	"github.com/hactl/hactl/internal/pki"
)

// defaultTokenTTL is long enough to set up a cluster, and short enough that a forgotten token is
// soon worthless.
const defaultTokenTTL = 24 * time.Hour

func tokenCommand(e *env) *cli.Command {
	ttl := envDuration("ttl", defaultTokenTTL, "how long it is valid; 0: it never expires")
	timeout := envDuration("timeout", 10*time.Second, "how long etcd may take to respond")
	return &cli.Command{
		Name:  "token",
		Usage: "manage the tokens with which machines join as masters or workers",
		Subcommands: []*cli.Command{
			{
				Name:  "create",
				Usage: "print a new token: 32 random bytes, an expiry time, a checksum",
				Description: "For a new cluster; on a running one, use `hactl token rotate`. Nothing is stored.\n" +
					"Keep it readable by root only, and copy it to every machine:\n" +
					"    (umask 077 && hactl token create > /etc/hactl/token)\n\n" +
					"With --worker, on a master of a running cluster: a token for hactl join --worker. Several machines may use it, under any name,\n" +
					"unless --node limits it to one.",
				Flags: []cli.Flag{
					ttl,
					envBool("worker", "on a running master: make a token that only lets machines join as workers"),
					&cli.StringFlag{Name: "node", Usage: "with --worker: the token only admits the node with this `NAME`, and only once"},
					envBool("discovery-file", "with --worker: print a file for kubeadm join --discovery-file instead"),
					rootFlag(), dryRunFlag(),
				},
				Action: tokenAction(e, tokenCreate),
			},
			{
				Name:        "ls",
				Usage:       "show whether this master's token is valid, and until when, but never the token itself",
				Description: "TOKEN is a fingerprint, the same on every machine with the same token. Workers' tokens are listed by their ids.",
				Flags:       append(singletonFlags(), jsonFlag("table"), timeout),
				Action:      tokenAction(e, tokenLs),
			},
			{
				Name:  "rotate",
				Usage: "give a running cluster a new token, which invalidates the old one",
				Description: "Runs on any master. The new token is stored encrypted in etcd, and each master's agent writes it to its token file. It\n" +
					"is not printed: copy the file to a machine that should join. After `token revoke`, or when a token has expired, this\n" +
					"makes joining possible again.",
				Flags:  append(singletonFlags(), ttl, dryRunFlag(), timeout),
				Action: tokenAction(e, func(c *cli.Context, _ *env, o jointoken.Options) error { return jointoken.Rotate(c.Context, o) }),
			},
			{
				Name:      "revoke",
				Usage:     "remove a running cluster's token, so that no machine can join as a master",
				ArgsUsage: "[ID…]",
				Description: "Runs on any master. Each master's agent empties its token file and closes the port through which machines join. The\n" +
					"masters themselves need no token. `hactl token rotate` makes a new one.\n\n" +
					"With the IDs of workers' tokens (hactl token ls), only these are revoked. Nodes that joined with them stay.",
				Flags:  append(singletonFlags(), dryRunFlag(), timeout, yesFlag()),
				Action: tokenAction(e, tokenRevoke),
			},
		},
	}
}

// tokenOptions reads the flags of any token command.
func tokenOptions(c *cli.Context, e *env) (jointoken.Options, error) {
	o := jointoken.Options{
		Layout: layoutOf(c), Timeout: c.Duration("timeout"), Node: c.String("node"),
		DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, proceedUnattended), Progress: e.stderr,
	}
	if c.Command.ArgsUsage == "" {
		if err := noArguments(c); err != nil {
			return o, err
		}
	}
	if ttl := c.Duration("ttl"); ttl >= time.Minute {
		o.Until = time.Now().Add(ttl)
	} else if ttl != 0 {
		return o, exitcode.Errorf(exitcode.Usage, "--ttl %s: want a minute or more, or 0 for a token that never expires", ttl).
			WithHint("%s --ttl 24h", c.Command.HelpName)
	}
	if c.String("etcd-servers") == "" {
		return o, nil
	}
	endpoints, conf, err := etcdPlace(c)
	o.Etcd = &etcdclient.Config{Endpoints: endpoints, TLS: conf}
	return o, err
}

// tokenAction is the action of any token command.
func tokenAction(e *env, do func(*cli.Context, *env, jointoken.Options) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		o, err := tokenOptions(c, e)
		if err != nil {
			return err
		}
		return do(c, e, o)
	}
}

func tokenCreate(c *cli.Context, e *env, o jointoken.Options) error {
	switch {
	case !c.Bool("worker") && c.Bool("discovery-file"):
		return exitcode.Errorf(exitcode.Usage, "--discovery-file only goes with --worker").WithHint("hactl token create --worker --discovery-file")
	case c.IsSet("node") && !c.Bool("worker"), c.IsSet("node") && o.Node == "":
		return exitcode.Errorf(exitcode.Usage, "--node needs a name, and only goes with --worker").WithHint("hactl token create --worker --node w1")
	case !c.Bool("worker"): // nothing is stored, so a dry run is the same
		_, err := fmt.Fprintln(e.stdout, pki.NewToken(o.Until))
		return err
	}
	t, err := jointoken.CreateWorker(c.Context, o)
	switch {
	case err != nil || t == nil:
	case c.Bool("discovery-file"):
		_, err = e.stdout.Write(t.Kubeconfig(t.Servers[0], ""))
	default:
		_, err = fmt.Fprintln(e.stdout, *t)
	}
	return err
}

func tokenRevoke(c *cli.Context, e *env, o jointoken.Options) error {
	if c.Args().Present() {
		return jointoken.RevokeWorkers(c.Context, o, c.Args().Slice())
	}
	o.Confirm = confirmer(c, e, refuseUnattended)
	return jointoken.Revoke(c.Context, o)
}

func tokenLs(c *cli.Context, e *env, o jointoken.Options) error {
	r, err := jointoken.List(c.Context, o)
	if err != nil {
		return err
	}
	if asJSON(c) {
		return writeJSON(e.stdout, r)
	}
	return errors.Join(printToken(e.stdout, r.Tokens[0], time.Now()), printWorkerTokens(e.stdout, r.Workers, time.Now()))
}

func printToken(out io.Writer, r jointoken.Info, now time.Time) error {
	until, left, print := "-", "-", "-"
	if r.Fingerprint != "" {
		print, until = r.Fingerprint, "no end"
	}
	if r.Until != nil {
		until, left = r.Until.Format(time.RFC3339), max(0, r.Until.Sub(now)).Round(time.Minute).String()
	}
	rows := plain.Rows{{"FILE", "TOKEN", "UNTIL", "LEFT", "STATUS", "NOTE"}}
	rows.Add(r.File, print, until, left, r.Status, cmp.Or(r.Problem, "-"))
	return plain.Table(out, rows)
}

func printWorkerTokens(out io.Writer, tokens []joining.Token, now time.Time) error {
	if len(tokens) == 0 {
		return nil
	}
	rows := plain.Rows{{"WORKERS' TOKEN", "UNTIL", "LEFT", "NOTE"}}
	for _, t := range tokens {
		until, left := "no end", "-"
		if !t.Until.IsZero() {
			until, left = t.Until.Format(time.RFC3339), max(0, t.Until.Sub(now)).Round(time.Minute).String()
		}
		if t.Node != "" {
			t.Note = "only for node " + t.Node + "; " + t.Note
		}
		rows.Add(t.ID, until, left, t.Note)
	}
	fmt.Fprintln(out)
	return plain.Table(out, rows)
}
