package main

import (
	"encoding/json"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/ops/facts"
	"github.com/hactl/hactl/internal/units/systemd"
)

// factsCommand is what hactl apply runs on each machine. It prints one line of JSON.
func factsCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "facts", Hidden: true, Usage: "print what hactl has made of this machine, for hactl apply",
		Action: func(c *cli.Context) error {
			units, err := systemd.New(systemd.Config{})
			if err != nil {
				return err
			}
			defer units.Close()
			found, err := facts.Gather(c.Context, e.machine, units)
			if err != nil {
				return err
			}
			return json.NewEncoder(e.stdout).Encode(facts.Of(found))
		},
	}
}
