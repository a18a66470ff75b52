package main

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestConfirmationWithoutATerminal(t *testing.T) {
	for _, k := range []struct {
		name, flag, variable string
		otherwise            unattended
		yes, refused, warned bool
	}{
		{name: "refuse", otherwise: refuseUnattended, refused: true},
		{name: "proceed", otherwise: proceedUnattended, yes: true},
		{name: "preview", otherwise: previewUnattended},
		{name: "--yes", flag: "--yes", yes: true},
		{name: "-y", flag: "-y", yes: true},
		{name: "variable", variable: "true", yes: true, warned: true},
		{name: "variable for a preview", variable: "true", otherwise: previewUnattended, yes: true, warned: true},
		{name: "variable that decides nothing", variable: "true", otherwise: proceedUnattended, yes: true},
		{name: "flag and variable", flag: "-y", variable: "true", yes: true},
		{name: "flag against variable", flag: "--yes=false", variable: "true", refused: true},
	} {
		t.Run(k.name, func(t *testing.T) {
			t.Setenv("HACTL_YES", k.variable)
			var stderr strings.Builder
			var yes bool
			app := &cli.App{Flags: []cli.Flag{yesFlag()}, ExitErrHandler: func(*cli.Context, error) {}, Action: func(c *cli.Context) (err error) {
				yes, err = confirmer(c, &env{stdin: strings.NewReader("y\n"), stderr: &stderr}, k.otherwise)("Delete it?")
				return err
			}}
			err := app.Run(strings.Fields("hactl " + k.flag))
			if yes != k.yes || (exitcode.Of(err) == exitcode.Refused) != k.refused || strings.Contains(stderr.String(), "HACTL_YES") != k.warned {
				t.Errorf("answer %v, error %v, stderr %q", yes, err, &stderr)
			}
		})
	}
}
