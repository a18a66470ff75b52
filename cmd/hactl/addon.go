package main

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/addon"
)

func addonCommand(e *env) *cli.Command {
	flags := func(own ...cli.Flag) []cli.Flag {
		return append(own, rootFlag(), jsonFlag("text"),
			envDuration("timeout", 5*time.Minute, "how long the check, and then the wait, may take"))
	}
	changes := func(own ...cli.Flag) []cli.Flag {
		return flags(append(own, pruneFlag(), dryRunFlag(), yesFlag(),
			envBool("no-wait", "return as soon as the change is stored"))...)
	}
	return &cli.Command{
		Name:  "addon",
		Usage: "install and remove what runs in the cluster: pod network, DNS, your own manifests",
		Description: "An add-on is a named set of Kubernetes objects. It is stored in etcd, and the masters' agents keep it applied.\n" +
			"Built in: " + strings.Join(config.AddonNames(), ", ") + ". These commands run on any master.",
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the add-ons and their health, or show one in detail", ArgsUsage: "[ADDON]",
				Flags:  []cli.Flag{rootFlag(), jsonFlag("table")},
				Action: func(c *cli.Context) error { return addonLs(c, e) },
			},
			{
				Name: "apply", Usage: "create or update an add-on from manifests, and wait until it is ready", ArgsUsage: "ADDON PATH…",
				Description: "PATH is a YAML or JSON file, a directory (read recursively), or - for stdin:\n" +
					"    helm template --include-crds -n shop shop ./chart | hactl addon apply shop - -n shop --create-namespace\n" +
					"The API server checks every object first; one fault, and nothing changes. Objects that the add-on no longer has\n" +
					"are deleted, after a question. Exit code 4 or 6: it is stored but not ready, and the agents keep trying.",
				Flags:  changes(append(manifestFlags(), policyFlag())...),
				Action: addonAction(e, addon.Apply),
			},
			{
				Name: "diff", Usage: "show what apply would change; without PATH, how the cluster differs from the add-on", ArgsUsage: "ADDON [PATH…]",
				Description: "The values of Secrets are masked. Exit code 0: no difference; 4: differences.",
				Flags:       flags(append(manifestFlags(), pruneFlag())...),
				Action:      addonAction(e, addon.Diff),
			},
			{
				Name: "enable", Usage: "install a built-in add-on, or one that was disabled", ArgsUsage: "ADDON",
				Flags:  changes(append(takeOverFlags(), policyFlag())...),
				Action: addonAction(e, addon.Apply),
			},
			{
				Name: "disable", Usage: "delete an add-on's objects, but keep it for enable", ArgsUsage: "ADDON",
				Flags:  changes(),
				Action: addonAction(e, addon.Disable),
			},
			{
				Name: "rm", Usage: "delete one of your add-ons, and its objects", ArgsUsage: "ADDON",
				Flags:  changes(),
				Action: addonAction(e, addon.Remove),
			},
			{
				Name: "sync", Hidden: true, Usage: "answer a request of hactl apply, which is JSON on stdin", ArgsUsage: "ADDON",
				Flags:  []cli.Flag{rootFlag(), &cli.StringFlag{Name: "reason", Usage: "`TEXT` for the event"}},
				Action: func(c *cli.Context) error { return addonSync(c, e) },
			},
		},
	}
}

func manifestFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, EnvVars: []string{"HACTL_NAMESPACE"},
			Usage: "`NAMESPACE` of objects that name none; empty: default"},
		envBool("create-namespace", "add that namespace to the objects"),
	}, takeOverFlags()...)
}

func policyFlag() cli.Flag {
	return envString("policy", "managed (repair drift), create-once or leave-alone (report it); empty: as before, at first managed")
}

// pruneFlag, like takeOverFlags, has no environment variable: it must not apply to every add-on by accident.
func pruneFlag() cli.Flag {
	return &cli.StringFlag{Name: "prune", Usage: "all: also delete namespaces, CRDs and volumes, with their data; none: delete nothing"}
}

func takeOverFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "adopt", Aliases: []string{"take-over"}, Usage: "take over objects that exist and belong to no add-on"},
		&cli.BoolFlag{Name: "recreate", Usage: "delete and create objects in which an immutable field changes"},
	}
}

// addonArguments checks the number of arguments against the command's ArgsUsage.
func addonArguments(c *cli.Context) error {
	words := strings.Fields(c.Command.ArgsUsage)
	required := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w[0] == '[' })
	tooMany := c.NArg() > len(words) && !strings.Contains(c.Command.ArgsUsage, "…")
	if c.NArg() < len(required) || tooMany {
		return exitcode.Errorf(exitcode.Usage, "want %s, but got %q", c.Command.ArgsUsage, c.Args().Slice()).WithHint("%s --help", c.Command.HelpName)
	}
	return nil
}

func addonLs(c *cli.Context, e *env) error {
	if err := addonArguments(c); err != nil {
		return err
	}
	l, err := addon.List(c.Context, addon.Options{Layout: layoutOf(c), Name: c.Args().First()})
	switch {
	case err != nil:
		return err
	case asJSON(c):
		return writeJSON(e.stdout, l)
	case c.Args().Present():
		return printAddon(e.stdout, l.Addons[0])
	}
	return printAddons(e.stdout, l.Addons)
}

func addonSync(c *cli.Context, e *env) error {
	q, began := addon.Request{Name: c.Args().First()}, time.Now()
	if err := json.NewDecoder(e.stdin).Decode(&q); err != nil {
		return exitcode.Errorf(exitcode.Usage, "read the request: %w", err)
	}
	reply, err := addon.Sync(c.Context, layoutOf(c), q, e.stderr)
	if q.Step == addon.Store && q.Remove {
		record(c, e, "addon rm", began, err)
	} else if q.Step == addon.Store {
		record(c, e, "addon apply", began, err)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(e.stdout).Encode(reply)
}

func addonAction(e *env, do func(context.Context, addon.Options) (*addon.Result, error)) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := addonArguments(c); err != nil {
			return err
		}
		r, err := do(c.Context, addon.Options{
			Layout: layoutOf(c), Name: c.Args().First(), Paths: c.Args().Tail(), Stdin: e.stdin,
			Namespace: c.String("namespace"), CreateNamespace: c.Bool("create-namespace"),
			Policy: addons.Policy(c.String("policy")), Prune: addons.Prune(c.String("prune")), Adopt: c.Bool("adopt"), Recreate: c.Bool("recreate"),
			DryRun: c.Bool("dry-run"), NoWait: c.Bool("no-wait"), Timeout: c.Duration("timeout"),
			Confirm: confirmer(c, e, refuseUnattended), Caution: confirmer(c, e, proceedUnattended), Progress: e.stderr,
		})
		isDiff := c.Command.Name == "diff"
		switch {
		case r == nil:
			return err
		case asJSON(c):
			err = errors.Join(err, writeJSON(e.stdout, r))
		case isDiff:
			printAddonDiff(e.stdout, r)
		case err == nil: // otherwise the error says how far it got
			printAddonResult(e.stdout, r, c.Bool("no-wait"))
		}
		if err == nil && isDiff && slices.ContainsFunc(r.Changes, addon.Change.Writes) {
			return exitcode.Errorf(exitcode.Unhealthy, "the cluster differs from add-on %s", r.Name)
		}
		return err
	}
}
