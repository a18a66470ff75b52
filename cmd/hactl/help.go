package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// group is a section of the top-level help.
type group struct {
	title    string
	commands []*cli.Command
}

// groupedHelp returns the template of the top-level help. urfave/cli's own categories would be
// sorted by name.
func groupedHelp(groups []group) string {
	var b strings.Builder
	for i, g := range groups {
		if i > 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "\n  %s:", g.title)
		for _, c := range g.commands {
			fmt.Fprintf(&b, "\n   %-11s  %s", c.Name, c.Usage)
		}
	}
	return strings.Replace(cli.AppHelpTemplate, `{{template "visibleCommandCategoryTemplate" .}}`, b.String(), 1)
}

// flagGroup is a section of a command's options.
type flagGroup struct {
	title string
	names []string
}

// groupedFlags returns the template of a command's help, with the flags that no group names at the end.
func groupedFlags(flags []cli.Flag, groups []flagGroup) string {
	rest := flagGroup{title: "Rarely needed"}
	for _, f := range flags {
		if name := f.Names()[0]; !slices.ContainsFunc(groups, func(g flagGroup) bool { return slices.Contains(g.names, name) }) {
			rest.names = append(rest.names, name)
		}
	}
	var sections []string
	for _, g := range append(slices.Clone(groups), rest) {
		text := "\n  " + g.title + ":"
		for _, name := range g.names {
			text += "\n   " + flagOf(flags, name).String()
		}
		sections = append(sections, text)
	}
	return strings.Replace(cli.CommandHelpTemplate, `{{template "visibleFlagTemplate" .}}`, strings.Join(sections, "\n"), 1)
}

// synonyms are names of which a command that has one takes the other, too.
var synonyms = map[string]string{"ls": "list", "list": "ls", "rm": "remove", "remove": "rm"}

// superseded commands keep working, but the help does not list them: another one does the same.
var superseded = []string{"config import kubeadm", "dev dashboard", "dev drill", "dev events"}

// present gives a command the names, the flags and the form of help that all commands have.
func present(path string, c *cli.Command) {
	if other, ok := synonyms[c.Name]; ok && !c.HasName(other) {
		c.Aliases = append(c.Aliases, other)
	}
	if hasFlag(c, "dry-run") && !hasFlag(c, "yes") { // also if it never asks: a script need not know which do
		c.Flags = append(c.Flags, yesFlag())
	}
	c.Hidden = c.Hidden || slices.Contains(superseded, path)
	if len(c.Subcommands) > 0 && c.ArgsUsage == "" {
		c.UsageText = "hactl " + path + " COMMAND [options]"
	}
	isDaemon := path == "etcd" || path == "lb"
	if run := slices.IndexFunc(c.Subcommands, func(sub *cli.Command) bool { return sub.Name == "run" }); run >= 0 && isDaemon {
		c.Subcommands = slices.Concat(c.Subcommands[:run], c.Subcommands[run+1:], c.Subcommands[run:run+1]) // what systemd runs comes last
	}
	for _, f := range c.Flags {
		if b, ok := f.(*cli.BoolFlag); ok && !b.Value {
			b.DisableDefaultText = true
		}
	}
	if path == "apply" {
		c.CustomHelpTemplate = groupedFlags(append(c.VisibleFlags(), cli.HelpFlag), applyFlagGroups)
	}
}

// walk calls visit for each command and its subcommands, with the words that select it.
func walk(parent string, commands []*cli.Command, visit func(path string, c *cli.Command)) {
	for _, c := range commands {
		path := strings.TrimSpace(parent + " " + c.Name)
		visit(path, c)
		walk(path, c.Subcommands, visit)
	}
}
