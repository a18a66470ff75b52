package main

import (
	"io"
	"log/slog"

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

	declined bool     // a confirmation was not given
	warned   []string // switches that were reported as coming from the environment
}

func newApp(e *env) *cli.App {
	return &cli.App{
		Name:                 "hactl",
		Usage:                "a highly available Kubernetes control plane on plain Linux machines",
		Version:              version.String(),
		EnableBashCompletion: true,
		Reader:               e.stdin,
		Writer:               e.stdout,
		ErrWriter:            e.stderr,
		ExitErrHandler:       func(*cli.Context, error) {}, // main exits, so that deferred clean-up runs
		OnUsageError:         usageError,
		CommandNotFound:      nil,
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return unknownCommand(c.App.Commands, c.Args().First(), "hactl", "hactl --help")
			}
			return cli.ShowAppHelp(c)
		},
		Commands: strict(recorded(e, "", []*cli.Command{
			agentCommand(e),
			backupCommand(e),
			bootstrapCommand(e),
			certCommand(e),
			completionCommand(e),
			configCommand(e),
			dashboardCommand(e),
			devCommand(e),
			drillCommand(e, rootFlag(), statusOptionsAt),
			etcdCommand(e),
			eventsCommand(e, rootFlag(), func(c *cli.Context) (statusOptions, error) { return statusOptions{layout: layoutOf(c)}, nil }),
			joinCommand(e),
			kubeCommand(e),
			kubeconfigCommand(e),
			lbCommand(e),
			leaveCommand(e),
			preflightCommand(e),
			recoverCommand(e),
			resetCommand(e),
			restoreCommand(e),
			secretsCommand(e),
			singletonCommand(e),
			statusCommand(e),
			supportCommand(e),
			tokenCommand(e),
			upgradeCommand(e),
			versionCommand(e),
			watchdogCommand(e),
			completeCommand(e),
		})),
	}
}

// usageError returns a usage error with the help command to type.
func usageError(c *cli.Context, err error, _ bool) error {
	name, flags := c.App.Name, c.App.Flags
	if c.Command != nil && c.Command.Name != "" {
		name, flags = c.Command.HelpName, c.Command.Flags
	}
	return exitcode.Errorf(exitcode.Usage, "%w", withMeantFlag(flags, err)).WithHint("%s --help", name)
}

func layoutOf(c *cli.Context) layout.Layout { return layout.Layout{Root: c.String("root")} }

// logFlags are common to all daemons.
func logFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "log-level", Value: "info", EnvVars: []string{"HACTL_LOG_LEVEL"}, Usage: "debug, info, warn or error"},
		&cli.BoolFlag{Name: "version", Usage: "print the version"},
		&cli.StringFlag{Name: "log-format", Value: "text", EnvVars: []string{"HACTL_LOG_FORMAT"}, Usage: "text or json"},
	}
}

// warningsFlag is for commands that report their own progress: everything else only logs
// warnings.
func warningsFlag() cli.Flag {
	return &cli.StringFlag{Name: "log-level", Value: "warn", EnvVars: []string{"HACTL_LOG_LEVEL"}, Usage: "what to log besides the progress: debug, info, warn or error"}
}

func loggerOf(c *cli.Context, e *env) (*slog.Logger, error) {
	l, err := logging.New(e.stderr, logging.Config{Level: c.String("log-level"), Format: c.String("log-format")})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return l, nil
}
