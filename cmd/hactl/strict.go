package main

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/version"
)

// strict makes a command answer wrong use with an error, exit code 2 and the right command.
// urfave/cli does not apply the application's OnUsageError to subcommands, prints the whole help
// on stdout instead, and takes an unknown subcommand for a request for help.
func strict(c *cli.Command) {
	if c.OnUsageError == nil {
		c.OnUsageError = usageError
	}
	if len(c.Subcommands) == 0 {
		c.HideHelpCommand = true // "hactl status help" would be an argument
		answerVersion(c)
	} else if c.Action == nil {
		c.Action = unknownSubcommand
	}
}

// answerVersion makes a daemon's --version print the version and exit before anything else is
// checked.
func answerVersion(c *cli.Command) {
	if !hasFlag(c, "version") {
		return
	}
	action := c.Action
	c.Action = func(ctx *cli.Context) error {
		if ctx.Bool("version") {
			_, err := fmt.Fprintln(ctx.App.Writer, "hactl", version.String())
			return err
		}
		return action(ctx)
	}
}

// unknownSubcommand is the action of a command that only has subcommands.
func unknownSubcommand(c *cli.Context) error {
	if !c.Args().Present() {
		return cli.ShowSubcommandHelp(c)
	}
	var names []string
	for _, sub := range c.Command.Subcommands {
		if !sub.Hidden && sub.Name != "help" {
			names = append(names, sub.Name)
		}
	}
	return unknownCommand(c.Command.Subcommands, c.Args().First(), c.Command.HelpName, c.Command.HelpName+" "+strings.Join(names, "|"))
}
