package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// onlyOnLinux are the commands, each with its subcommands, that work on the machine where they are typed.
var onlyOnLinux = []string{
	"agent", "bootstrap", "cert ls", "cert renew", "cert revoke-node", "cert rotate-ca", "cert rotate-sa",
	"dev", "egress", "etcd", "facts", "fence", "image import", "join", "lb", "leave", "preflight", "recover", "reset",
	"restore", "secrets", "singleton", "support", "token ls", "token revoke", "token rotate", "vip", "volume-agent", "watchdog",
}

// among reports whether path is one of the commands, or a subcommand of one.
func among(commands []string, path string) bool {
	return slices.ContainsFunc(commands, func(p string) bool { return strings.HasPrefix(path+" ", p+" ") })
}

// refuseWithoutLinux makes such a command say where to type it, if system is another GOOS. Its help stays.
func refuseWithoutLinux(system, path string, c *cli.Command) {
	if system == "linux" || !among(onlyOnLinux, path) || len(c.Subcommands) > 0 {
		return
	}
	c.Before = nil
	c.Action = func(*cli.Context) error {
		hint := "type it on a machine of the cluster; from here, use hactl apply"
		if strings.HasPrefix(path, "dev ") {
			hint = "type it in a virtual machine with Linux"
		}
		return exitcode.Errorf(exitcode.Refused, "hactl %s only runs on Linux, and this is %s", path, strings.Replace(system, "darwin", "macOS", 1)).
			WithHint("%s", hint)
	}
}
