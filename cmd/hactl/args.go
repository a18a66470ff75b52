package main

import (
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/lenient"
)

// flagsFirst moves flags that follow a command's arguments in front of them: urfave/cli stops
// reading flags at the first argument, but people type `hactl dev logs m1 -f`. What follows "--"
// stays where it is.
func flagsFirst(app *cli.App, args []string) []string {
	if len(args) == 0 {
		return args
	}
	out := []string{args[0]}
	commands, flags, takesArgs := app.Commands, app.Flags, false
	rest := args[1:]
	var positional []string
	for len(rest) > 0 {
		arg := rest[0]
		rest = rest[1:]
		switch {
		case arg == "--":
			return append(append(append(out, positional...), arg), rest...)
		case strings.HasPrefix(arg, "-") && arg != "-":
			if name, value, has := strings.Cut(arg, "="); has {
				arg = name + "=" + withoutDays(flagOf(flags, name), value)
			}
			out = append(out, arg)
			if len(rest) > 0 && takesNext(flags, arg) {
				out = append(out, withoutDays(flagOf(flags, arg), rest[0]))
				rest = rest[1:]
			}
		case len(positional) == 0 && find(commands, arg) != nil:
			c := find(commands, arg)
			out = append(out, arg)
			commands, flags, takesArgs = c.Subcommands, c.Flags, len(c.Subcommands) == 0 || c.ArgsUsage != ""
			if c.SkipFlagParsing {
				return append(out, rest...)
			}
		case !takesArgs:
			return append(append(out, arg), rest...) // no such command: that is the mistake, not its flags
		default:
			positional = append(positional, arg)
		}
	}
	return append(out, positional...)
}

func find(commands []*cli.Command, name string) *cli.Command {
	for _, c := range commands {
		if c.HasName(name) {
			return c
		}
	}
	return nil
}

// takesNext reports whether the flag typed as arg takes the next argument as its value.
func takesNext(flags []cli.Flag, arg string) bool {
	f := flagOf(flags, arg)
	_, isBool := f.(*cli.BoolFlag)
	return f != nil && !isBool
}

// flagOf returns the flag typed as arg, without a value; nil if there is none.
func flagOf(flags []cli.Flag, arg string) cli.Flag {
	for _, f := range flags {
		if slices.Contains(f.Names(), strings.TrimLeft(arg, "-")) {
			return f
		}
	}
	return nil
}

// withoutDays converts days, weeks and words in the value of a duration flag, which urfave/cli does not know.
func withoutDays(f cli.Flag, value string) string {
	_, unknown := time.ParseDuration(value)
	if _, is := f.(*cli.DurationFlag); is && unknown != nil {
		if d, err := lenient.Duration(value); err == nil {
			return d.String()
		}
	}
	return value
}
