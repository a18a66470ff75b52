package main

import (
	"encoding/json"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Flags that several commands have.

// rootFlag places all files of a master under one directory.
func rootFlag() cli.Flag {
	return &cli.StringFlag{
		Name: "root", EnvVars: []string{"HACTL_ROOT"}, TakesFile: true,
		Usage: "`DIR` below which all of the master's files are (etc, var, run); empty: this machine's own",
	}
}

// rootNeedsDryRun answers --root for a command that works through systemd.
const rootNeedsDryRun = "--root needs --dry-run: systemd cannot run a master from another root directory"

// nameFlag names the master on which the command runs.
func nameFlag() cli.Flag {
	return &cli.StringFlag{Name: "name", EnvVars: []string{"HACTL_NAME"}, Usage: "this master's `NAME` in the configuration; empty: determined from addresses and host name"}
}

func dryRunFlag() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", EnvVars: []string{"HACTL_DRY_RUN"}, Usage: "print what would be done, and change nothing"}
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

// flagEnv returns the environment variable of a flag.
func flagEnv(name string) string {
	return "HACTL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}
