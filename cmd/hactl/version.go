package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/version"
)

func versionCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "version",
		Usage: "print the version, and the commit that it was built from",
		Description: "A binary that `go install` built from a tag does not know its commit. With -o json, prints all that is known\n" +
			`as {"version", "commit", "modified", "go", "platform"}.`,
		// Not from the environment: HACTL_OUTPUT is meant for tables, and scripts parse this line.
		Flags:  []cli.Flag{jsonFlagWithoutEnv("text")},
		Before: noArguments,
		Action: func(c *cli.Context) error {
			if asJSON(c) {
				return writeJSON(e.stdout, version.Build())
			}
			_, err := fmt.Fprintln(e.stdout, "hactl", version.String())
			return err
		},
	}
}
