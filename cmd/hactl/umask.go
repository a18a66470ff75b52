package main

import (
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"
)

// installers are the commands that create a machine's programs and directories, which the units' own users must reach.
var installers = []string{"adopt", "apply", "bootstrap", "join", "kube", "recover", "restore", "upgrade"}

// setUmask gives what the installers create the modes that the code names. Hardened machines have the umask 027 or 077,
// and so do the units that run some of these commands. Other commands keep it: their files are the user's, or private.
func setUmask(c *cli.Context) error {
	if slices.Contains(installers, c.Args().First()) {
		syscall.Umask(0o022)
	}
	return nil
}
