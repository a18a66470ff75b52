package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/rotate"
)

const rotateHelp = "Runs on any master. It shows its plan, and asks; without a terminal and without --yes it changes nothing.\n" +
	"If it is interrupted, run it again on any master. Refused (exit code 3) while a master is unavailable."

func secretsCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "secrets",
		Usage: "change the key with which Secrets are encrypted in etcd",
		Subcommands: []*cli.Command{{
			Name:        "rotate",
			Usage:       "encrypt every Secret with a new key",
			Description: rotateHelp + " Nothing is restarted.",
			Flags: append(rotateFlags(time.Hour),
				envString("kms", "encrypt with the KMS v2 plugin that listens at `unix:///PATH` on every master; without this flag, with a key in a file")),
			Action: func(c *cli.Context) error { return runRotation(c, e, rotate.Secrets) },
		}},
	}
}

func certRotateTokensCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:        "rotate-sa",
		Usage:       "sign service account tokens with a new key",
		Description: rotateHelp + "\nRun the same command again 25 hours later to drop the old key.",
		Flags: append(rotateFlags(time.Hour),
			envDuration("pause-between", 0, "how long the new public key is published before the new key signs, for clients that keep a copy of /openid/v1/jwks"),
			envBool("at-once", "if the key has leaked: reject tokens of the old one immediately; pods fail until their kubelet renews them")),
		Action: func(c *cli.Context) error { return runRotation(c, e, rotate.ServiceAccounts) },
	}
}

func certRotateCACommand(e *env) *cli.Command {
	return &cli.Command{
		Name:        "rotate-ca",
		Usage:       "replace the CA of Kubernetes, etcd or the front proxy",
		ArgsUsage:   "kubernetes|etcd|front-proxy",
		Description: rotateHelp,
		Flags: append(rotateFlags(time.Hour),
			&cli.DurationFlag{
				Name: "pause-between", EnvVars: []string{"HACTL_CA_PAUSE_BETWEEN"}, DefaultText: rotate.LearnTime.String(),
				Usage: "how long each pause lasts in which others learn the new CA, or replace their certificates",
			},
			envBool("at-once", "if the key has leaked, or only hactl knows the CA: do not pause for others")),
		Action: func(c *cli.Context) error { return runRotation(c, e, rotate.CA) },
	}
}

func certRotateAllCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:        "rotate-all",
		Usage:       "replace every key that a lost or stolen master knew",
		Description: rotateHelp + "\nRemove the lost master first. The command takes about 90 minutes, most of which pods need to renew their tokens.",
		Flags:       append(rotateFlags(3*time.Hour), envBool("at-once", "do not wait for pods; those that use the API fail until you restart them")),
		Action:      func(c *cli.Context) error { return runRotation(c, e, rotate.All) },
	}
}

// rotateFlags are common to the commands that change a key which all masters share.
func rotateFlags(timeout time.Duration) []cli.Flag {
	return []cli.Flag{rootFlag(), yesFlag(), dryRunFlag(), envDuration("timeout", timeout, resumable), jsonFlag("text")}
}

// runRotation is the action of the commands that change a shared key.
func runRotation(c *cli.Context, e *env, run func(context.Context, rotate.Options) (rotate.Report, error)) error {
	o := rotate.Options{
		Layout: layoutOf(c), KMS: c.String("kms"), AtOnce: overrides(c, e, "at-once"), Timeout: c.Duration("timeout"),
		Command: strings.Join(append([]string{c.Command.HelpName}, c.Args().Slice()...), " ") + ownFlags(c),
		DryRun:  c.Bool("dry-run"), Confirm: confirmer(c, e, previewUnattended), Progress: e.stderr,
	}
	if c.Command.ArgsUsage != "" {
		o.CA = strings.Join(c.Args().Slice(), " ")
	} else if err := noArguments(c); err != nil {
		return err
	}
	var err error
	if o.Pause, err = givenPause(c); err != nil {
		return err
	}
	report, err := run(c.Context, o)
	if err != nil || !asJSON(c) {
		return err
	}
	return writeJSON(e.stdout, report)
}

// givenPause returns how long others may take to learn the new key, or nil if the user did not
// say.
func givenPause(c *cli.Context) (*time.Duration, error) {
	pause := c.Duration("pause-between")
	switch {
	case pause < 0:
		return nil, exitcode.Errorf(exitcode.Usage, "--pause-between cannot be less than 0").WithHint("%s --help", c.Command.HelpName)
	case pause > 0 && c.Bool("at-once"):
		return nil, exitcode.Errorf(exitcode.Usage, "--at-once waits for nobody, and --pause-between does").WithHint("use one of them")
	case !c.IsSet("pause-between") && !c.Bool("at-once"):
		return nil, nil
	}
	return &pause, nil
}

// ownFlags returns the flags that the user has set and that only this rotation has, as words of a command.
func ownFlags(c *cli.Context) string {
	var words string
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !c.IsSet(name) || slices.ContainsFunc(rotateFlags(0), func(of cli.Flag) bool { return of.Names()[0] == name }) {
			continue
		}
		words += " --" + name
		if _, isBool := f.(*cli.BoolFlag); !isBool {
			words += " " + plain.Word(fmt.Sprint(c.Value(name)))
		}
	}
	return words
}
