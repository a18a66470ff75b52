package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/version"
)

// strict makes a command answer wrong use with an error, exit code 2 and the right command.
// urfave/cli does not apply the application's OnUsageError to subcommands, prints the whole help
// on stdout instead, and takes an unknown subcommand for a request for help.
func strict(c *cli.Command) {
	c.OnUsageError = usageError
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

// usageError returns a usage error with the help command to type.
func usageError(c *cli.Context, err error, _ bool) error {
	name, flags := c.App.Name, c.App.Flags
	if c.Command != nil && c.Command.Name != "" {
		name, flags = c.Command.HelpName, c.Command.Flags
	}
	return exitcode.Errorf(exitcode.Usage, "%w", withMeantFlag(flags, err)).WithHint("%s --help", name)
}

// noArguments refuses arguments for a command that takes none.
func noArguments(c *cli.Context) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "%s takes no arguments, but got %q", c.Command.FullName(), c.Args().First()).
			WithHint("%s --help", c.Command.HelpName)
	}
	return nil
}

// oneOptionalArgument refuses a second argument.
func oneOptionalArgument(c *cli.Context) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().Get(1)).WithHint("%s --help", c.Command.HelpName)
	}
	return nil
}

// unknownCommand is the error for a command that does not exist. It names the one that the user
// probably meant. Otherwise it hints at all of them.
func unknownCommand(commands []*cli.Command, typed, parent, all string) error {
	where := ""
	if strings.Contains(parent, " ") {
		where = " in " + parent
	}
	var names []string
	for _, c := range commands {
		if !c.Hidden {
			names = append(names, c.Names()...)
		}
	}
	if meant := nearest(names, typed); meant != "" {
		return exitcode.Errorf(exitcode.Usage, "no command %q%s, but there is %q", typed, where, meant).WithHint("%s %s --help", parent, meant)
	}
	if with := withFlag(commands, typed); with != "" {
		return exitcode.Errorf(exitcode.Usage, "no command %q%s, but there is \"%s --%s\"", typed, where, with, typed).WithHint("%s %s --help", parent, with)
	}
	below := slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden || c.Command(typed) == nil || c.Command(typed).Hidden })
	if len(below) == 1 {
		return exitcode.Errorf(exitcode.Usage, "no command %q%s, but there is \"%s %s\"", typed, where, below[0].Name, typed).
			WithHint("%s %s %s --help", parent, below[0].Name, typed)
	}
	return exitcode.Errorf(exitcode.Usage, "no command %q%s", typed, where).WithHint("%s", all)
}

// withFlag returns the only command that has a flag called name, or "".
func withFlag(commands []*cli.Command, name string) string {
	var found []string
	for _, c := range commands {
		if !c.Hidden && slices.ContainsFunc(c.Flags, func(f cli.Flag) bool { return len(name) > 1 && slices.Contains(f.Names(), name) }) {
			found = append(found, c.Name)
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// withMeantFlag adds the flag that the user probably meant to the error for one that does not exist.
func withMeantFlag(flags []cli.Flag, err error) error {
	_, typed, unknown := strings.Cut(err.Error(), "flag provided but not defined: -")
	if !unknown {
		return err
	}
	var names []string
	for _, f := range flags {
		names = append(names, f.Names()...)
	}
	meant := nearest(names, strings.TrimLeft(typed, "-"))
	if len(meant) < 2 {
		return err
	}
	return fmt.Errorf("%w, but there is --%s", err, meant)
}

// nearest returns the name that is most like what was typed, or "" if none is much like it.
func nearest(names []string, typed string) string {
	best, found := 0.85, "" // a swapped, missing or wrong letter is above that
	for _, name := range names {
		if like := smetrics.JaroWinkler(name, strings.ToLower(typed), 0.7, 4); like > best {
			best, found = like, name
		}
	}
	return found
}
