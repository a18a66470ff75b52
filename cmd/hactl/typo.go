package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"

	"github.com/hactl/hactl/internal/base/exitcode"
)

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
		return exitcode.Errorf(exitcode.Usage, "no command %q%s, but there is \"%s %s\"", typed, where, below[0].Name, typed).WithHint("%s %s %s --help", parent, below[0].Name, typed)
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
