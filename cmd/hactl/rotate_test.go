package main

import (
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"
)

// The command that a dry run suggests does what the dry run has described.
func TestSuggestedRotationKeepsItsFlags(t *testing.T) {
	var got string
	command := &cli.Command{
		Name:   "rotate",
		Flags:  append(rotateFlags(time.Minute), &cli.DurationFlag{Name: "pause-between"}, &cli.BoolFlag{Name: "at-once"}, &cli.StringFlag{Name: "kms"}),
		Action: func(c *cli.Context) error { got = ownFlags(c); return nil },
	}
	app := &cli.App{Commands: []*cli.Command{command}}
	for line, want := range map[string]string{
		"--pause-between=24h --timeout=1m": " --pause-between 24h0m0s", "--at-once --yes": " --at-once", "--kms=a;b": " --kms 'a;b'", "-y --dry-run": "",
	} {
		if err := app.Run(append([]string{"hactl", "rotate"}, strings.Fields(line)...)); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
}

// Users have set HACTL_PAUSE_BETWEEN for rotate-sa and upgrades, often to a day.
func TestRotateCAIgnoresThePauseOfOtherCommands(t *testing.T) {
	for _, f := range certRotateCACommand(&env{}).Flags {
		if strings.Contains(f.String(), "$HACTL_PAUSE_BETWEEN") {
			t.Errorf("%s", f)
		}
	}
}
