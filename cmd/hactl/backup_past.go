package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
)

// pastFlags are those of the commands that read objects from backups.
func pastFlags(namespace string, more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		rootFlag(),
		envDuration("timeout", time.Hour, "give up after this long"),
		&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "the objects' `NAMESPACE`; empty: " + namespace},
		&cli.StringFlag{Name: "from", Usage: "read only this `BACKUP` (a file or a name) or destination; empty: all of this cluster's backups, and its etcd"},
		identityFlag("the key `FILE` that opens the backups; default: this master's recovery key"),
	}, more...)
}

func showSecretsFlag() cli.Flag {
	return &cli.BoolFlag{Name: "show-secrets", Usage: "print the values and annotations of Secrets"}
}

const momentUsage = "`MOMENT`: '10m ago', '2026-12-29 14:02:11' in local time, or a revision"

func backupHistoryCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list which objects were created, changed and deleted, and when", ArgsUsage: "[TYPE[/NAME]]",
		Description: "It leaves out changes of a status alone, and events and leases unless TYPE names them. Without a continuous\n" +
			"backup, it compares the full backups, and has every change only for the last few minutes. See docs/undelete.md",
		Flags: pastFlags("all", jsonFlag("table"), showSecretsFlag(),
			envStringOr("since", "1h", "how far back: a duration, a time such as '2026-12-29 14:02', or all"),
			&cli.BoolFlag{Name: "diff", Usage: "also print what has changed in each object"},
		),
		Before: oneOptionalArgument,
		Action: func(c *cli.Context) (err error) {
			q := past.Query{Diff: c.Bool("diff"), ShowSecrets: c.Bool("show-secrets")}
			if q.Selector, err = selectorOf(c, c.Args().First(), c.String("namespace")); err != nil {
				return err
			}
			if q.Since, err = sinceOf(c.String("since"), time.Now()); err != nil {
				return err
			}
			return withPast(c, e, func(ctx context.Context, a *past.Archive) error { return printHistory(ctx, e, a, q, asJSON(c)) })
		},
	}
}

func printHistory(ctx context.Context, e *env, a *past.Archive, q past.Query, asJSON bool) error {
	const row = "%-27s  %-16v  %-8s  %-16s  %s\n" // rows are printed as they come; a restore makes revisions this long
	n, out := 0, forTerminal(e)
	begin, err := a.History(ctx, q, func(ev past.Event) error {
		n++
		if asJSON {
			return json.NewEncoder(out).Encode(ev)
		}
		if n == 1 {
			fmt.Fprintf(out, row, "TIME", "REVISION", "CHANGE", "NAMESPACE", "OBJECT")
		}
		if ev.Note != "" {
			ev.Object += " (" + ev.Note + ")"
		}
		fmt.Fprintf(out, row, ev.When(), ev.Revision, ev.Change, plain.Text(cmp.Or(ev.Namespace, "-")), plain.Text(ev.Object))
		_, err := io.WriteString(plain.Messages(e.stdout), ev.Diff)
		return err
	})
	switch {
	case err != nil:
		return err
	case begin.Time.After(q.Since):
		fmt.Fprintf(e.stderr, "no backup has what happened before %s\n", begin.Time.UTC().Format(time.RFC3339))
	case n == 0:
		fmt.Fprintln(e.stderr, "no changes; --since 24h looks further back")
	}
	return nil
}

func backupGetCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "print an object as it was at some moment", ArgsUsage: "TYPE/NAME",
		Description: "    hactl backup get -n shop deployment/web --at '10m ago'\n\n" +
			"If no backup has that very moment, it uses the last one before, and says which. With --from and\n" +
			"--identity, it needs no cluster.",
		Flags: pastFlags("default", showSecretsFlag(),
			&cli.StringFlag{Name: "at", Value: "latest", Usage: "the " + momentUsage},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "yaml", Usage: "yaml or json",
				Action: func(c *cli.Context, _ string) error { return checkOutput(c, "yaml") }},
		),
		Action: func(c *cli.Context) error {
			sel, err := oneObject(c)
			if err != nil {
				return err
			}
			at, err := chain.ParseMoment(c.String("at"), time.Now())
			if err != nil {
				return err
			}
			return withPast(c, e, func(ctx context.Context, a *past.Archive) error {
				object, point, err := a.Get(ctx, sel, at, c.Bool("show-secrets"))
				if err != nil {
					return err
				}
				fmt.Fprintln(e.stderr, plain.Text("as of "+point.String()))
				if asJSON(c) {
					return writeJSON(forTerminal(e), object)
				}
				text, err := yaml.Marshal(object)
				if err == nil {
					_, err = forTerminal(e).Write(text)
				}
				return err
			})
		},
	}
}

// forTerminal returns stdout for users' objects: a file or a pipe gets them as they are, and a terminal no codes.
func forTerminal(e *env) io.Writer {
	if isTerminal(e) {
		return plain.Messages(e.stdout)
	}
	return e.stdout
}

func selectorOf(c *cli.Context, text, namespace string) (stored.Selector, error) {
	sel, err := stored.ParseSelector(text, namespace)
	if err != nil {
		return sel, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("%s --help", c.Command.HelpName)
	}
	return sel, nil
}

// oneObject reads the arguments TYPE/NAME or, like kubectl, TYPE NAME.
func oneObject(c *cli.Context) (stored.Selector, error) {
	text := c.Args().First()
	if c.NArg() == 2 {
		text += "/" + c.Args().Get(1)
	}
	sel, err := selectorOf(c, text, cmp.Or(c.String("namespace"), "default"))
	if c.NArg() > 2 || err != nil || sel.Name == "" {
		err = exitcode.Errorf(exitcode.Usage, "want one object as TYPE/NAME, got %q", c.Args().Slice()).
			WithHint("%s -n shop deployment/web; hactl backup history lists what has changed", c.Command.HelpName)
	}
	return sel, err
}

// pastFlagForMaster returns the value of --at or --from that means on a master what it means here.
func pastFlagForMaster(c *cli.Context, name string) (string, error) {
	value := c.String(name)
	if name == "at" {
		at, err := chain.ParseMoment(value, time.Now())
		return timeForMaster(value, at.Time), err
	}
	onMaster := c.String("via") != "" && path.IsAbs(value)
	if _, isName := backup.ParseName(value, 0); !isName && !strings.Contains(value, "://") && !onMaster {
		return "", exitcode.Errorf(exitcode.Usage, "--from means a file on this machine, which is not copied to a master").
			WithHint("--via MASTER, with the absolute path of a file on that master; history and get also read it here, with --identity KEY")
	}
	return value, nil
}

func pastConfig(c *cli.Context, e *env) past.Config {
	return past.Config{
		Layout: layoutOf(c), From: c.String("from"), Identity: c.String("identity"), Stdin: e.stdin, Progress: e.stderr,
		Scratch: cmp.Or(e.getenv("TMPDIR"), "/var/tmp"), // /tmp may be in memory
	}
}

func withPast(c *cli.Context, e *env, do func(context.Context, *past.Archive) error) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	a, err := past.Open(ctx, pastConfig(c, e))
	if err != nil {
		return err
	}
	defer a.Close()
	return do(ctx, a)
}
