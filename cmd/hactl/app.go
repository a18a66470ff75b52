package main

import (
	"context"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config/layout"
)

// env holds what commands take from their surroundings, so that tests can replace it.
type env struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	getenv         func(string) string
	machine        layout.Layout // where a real master or worker has its files
	errorsAsJSON   bool          // as exitcode.FormatEnv asks
	// outlive is outliveTerminal; nil in tests, whose process it must not change.
	outlive func(ctx context.Context, command string) context.Context

	foundDev bool     // --root was set to a master of the dev cluster
	declined bool     // a confirmation was not given
	warned   []string // switches that were reported as coming from the environment
}

func commandGroups(e *env) []group {
	return []group{
		{"Set up and change", []*cli.Command{configCommand(e), applyCommand(e), kubeconfigCommand(e), contextCommand(e), imageCommand(e), completionCommand(e)}},
		{"Observe", []*cli.Command{statusCommand(e), dashboardCommand(e), eventsCommand(e, rootFlag(), eventSource), logsCommand(e), versionCommand(e)}},
		{"Maintain", []*cli.Command{
			backupCommand(e), undeleteCommand(e), volumeCommand(e), addonCommand(e), rebootCommand(e), maintenanceCommand(e), upgradeCommand(e),
		}},
		{"Test", []*cli.Command{devCommand(e), drillCommand(e, rootFlag(), masterCluster)}},
		{"Repair and tune, on a master", []*cli.Command{
			recoverCommand(e), supportCommand(e), certCommand(e), secretsCommand(e), etcdCommand(e), lbCommand(e), singletonCommand(e), watchdogCommand(e),
		}},
		{"By hand on each machine, instead of hactl apply", []*cli.Command{
			kubeCommand(e), tokenCommand(e), preflightCommand(e), bootstrapCommand(e), joinCommand(e), adoptCommand(e),
			restoreCommand(e), leaveCommand(e), resetCommand(e),
		}},
		{"Run by systemd (like etcd run and lb run)", []*cli.Command{agentCommand(e), egressCommand(e), vipCommand(e)}},
	}
}

func newApp(e *env) *cli.App {
	groups := commandGroups(e)
	commands := []*cli.Command{completeCommand(e), kubeconfigPluginCommand(e), factsCommand(e), fenceCommand(e), volumeAgentCommand(e)}
	for _, g := range groups {
		commands = append(commands, g.commands...)
	}
	walk("", commands, func(path string, c *cli.Command) {
		recorded(e, path, c)
		fallBackToDev(e, path, c)
		present(path, c)
		relayFromDesk(e, path, c)
		refuseWithoutLinux(runtime.GOOS, path, c)
		strict(c)
		hideSecrets(c)
	})
	return &cli.App{
		Name:      "hactl",
		Usage:     "a highly available Kubernetes control plane on plain Linux machines",
		UsageText: "hactl COMMAND [options]\nhactl COMMAND --help",
		Description: "Try it on one machine: hactl dev up. On real machines, begin with hactl apply --help.\n" +
			"A master is a control-plane node. Commands that change a cluster take --dry-run, --yes and --reason; on a terminal,\n" +
			"those that destroy something ask first. On a machine whose only cluster is a dev cluster, commands use that one.",
		CustomAppHelpTemplate: groupedHelp(groups),
		Version:               version.String(),
		EnableBashCompletion:  true,
		Reader:                e.stdin,
		Writer:                e.stdout,
		ErrWriter:             e.stderr,
		ExitErrHandler:        func(*cli.Context, error) {}, // main exits, so that deferred clean-up runs
		OnUsageError:          usageError,
		Before: func(c *cli.Context) error {
			setUmask(c)
			return refuseSecretArguments(c.Args().Slice())
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return unknownCommand(c.App.Commands, c.Args().First(), "hactl", "hactl --help")
			}
			return cli.ShowAppHelp(c)
		},
		Commands: commands,
	}
}

func layoutOf(c *cli.Context) layout.Layout { return layout.Layout{Root: c.String("root")} }

// logFlags are common to all daemons.
func logFlags() []cli.Flag {
	return []cli.Flag{
		envStringOr("log-level", "info", "debug, info, warn or error"),
		&cli.BoolFlag{Name: "version", Usage: "print the version"},
		envStringOr("log-format", "text", "text or json"),
	}
}

// warningsFlag is for commands that report their own progress: everything else only logs
// warnings.
func warningsFlag() cli.Flag {
	return envStringOr("log-level", "warn", "what to log besides the progress: debug, info, warn or error")
}

func loggerOf(c *cli.Context, e *env) (*slog.Logger, error) {
	l, err := logging.New(e.stderr, logging.Config{Level: c.String("log-level"), Format: c.String("log-format")})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return l, nil
}

// installers are the commands that create a machine's programs and directories, which the units' own users must reach.
var installers = []string{"adopt", "apply", "bootstrap", "join", "kube", "recover", "restore", "upgrade"}

// setUmask gives what the installers create the modes that the code names. Hardened machines have the umask 027 or 077,
// and so do the units that run some of these commands. Other commands keep it: their files are the user's, or private.
func setUmask(c *cli.Context) {
	if slices.Contains(installers, c.Args().First()) {
		syscall.Umask(0o022)
	}
}
