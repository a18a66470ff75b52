package main

import (
	"encoding/json"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Flags that several commands have.

// rootFlag places all files of a master under one directory.
func rootFlag() cli.Flag {
	return envFile("root", "`DIR` below which all of the master's files are (etc, var, run); empty: this machine's own")
}

// nameFlag names the master on which the command runs.
func nameFlag() cli.Flag {
	return envString("name", "this master's `NAME` in the configuration; empty: determined from addresses and host name")
}

// masterNameFlag says which configured master this machine is.
func masterNameFlag() cli.Flag {
	return envString("name", "this master's `NAME` in the configuration")
}

// resumable is the usage of --timeout for a command that records its progress.
const resumable = "give up after this long; run the command again to continue"

func identityFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: "identity", Aliases: []string{"i"}, TakesFile: true, EnvVars: []string{"HACTL_IDENTITY"}, Usage: usage}
}

func dryRunFlag() cli.Flag {
	return envBool("dry-run", "print what would be done, and change nothing")
}

func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, EnvVars: []string{"HACTL_YES"}, Usage: "do not ask for confirmation"}
}

// hasFlag reports whether c takes the flag with this name.
func hasFlag(c *cli.Command, name string) bool { return flagOf(c.Flags, name) != nil }

// jsonFlag is -o of commands that print either for people or as JSON. It refuses other values before the
// command's action runs.
func jsonFlag(human string) *cli.StringFlag {
	f := jsonFlagWithoutEnv(human)
	f.EnvVars = []string{"HACTL_OUTPUT"}
	return f
}

func jsonFlagWithoutEnv(human string) *cli.StringFlag {
	return &cli.StringFlag{
		Name: "output", Aliases: []string{"o"}, Value: human, Usage: human + " or json",
		Action: func(c *cli.Context, _ string) error { return checkOutput(c, human) },
	}
}

func checkOutput(c *cli.Context, human string) error {
	if o := c.String("output"); o != human && o != "json" && o != "" {
		return exitcode.Errorf(exitcode.Usage, "unknown output %q: want %s or json", o, human).WithHint("-o %s or -o json", human)
	}
	return nil
}

// asJSON reads jsonFlag.
func asJSON(c *cli.Context) bool { return c.String("output") == "json" }

func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// writeEscapedJSON is writeJSON for the commands of etcd and lb, which escape <, > and &.
func writeEscapedJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// flagEnv returns the environment variable of a flag.
func flagEnv(name string) string {
	return "HACTL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// The following flags can also be set by the variable that flagEnv names.

func envBool(name, usage string) cli.Flag {
	return &cli.BoolFlag{Name: name, EnvVars: []string{flagEnv(name)}, Usage: usage}
}

func envString(name, usage string) cli.Flag { return envStringOr(name, "", usage) }

func envStringOr(name, value, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Value: value, EnvVars: []string{flagEnv(name)}, Usage: usage}
}

func envFile(name, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, EnvVars: []string{flagEnv(name)}, TakesFile: true, Usage: usage}
}

func envList(name, usage string) cli.Flag {
	return &cli.StringSliceFlag{Name: name, EnvVars: []string{flagEnv(name)}, Usage: usage}
}

func envInt(name string, value int, usage string) cli.Flag {
	return &cli.IntFlag{Name: name, Value: value, EnvVars: []string{flagEnv(name)}, Usage: usage}
}

func envDuration(name string, value time.Duration, usage string) cli.Flag {
	return &cli.DurationFlag{Name: name, Value: value, EnvVars: []string{flagEnv(name)}, Usage: usage}
}
