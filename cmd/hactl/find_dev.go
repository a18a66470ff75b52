package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/dev"
)

// forThisMachine are the commands, with their subcommands, that never fall back to a dev cluster:
// they set up or dismantle the machine on which they are typed, or a supervisor runs them.
var forThisMachine = []string{
	"adopt", "agent", "backup copy", "bootstrap", "config fetch", "config render-units", "config validate", "dev", "egress", "etcd run", "fence", "join", "kube",
	"lb pods", "lb run", "leave", "preflight", "recover", "reset", "restore", "token create",
	"upgrade apply", "upgrade finalize", "upgrade rollback", "upgrade work", "vip", "volume-agent",
}

// targetFlags say where the cluster or its key is, so that there is nothing to find.
var targetFlags = []string{"root", "admin", "etcd-servers", "identity", "kubeconfig"}

// fallBackToDev sets a command's --root to a master of the dev cluster, if this machine has no
// other cluster.
func fallBackToDev(e *env, path string, command *cli.Command) {
	if !hasFlag(command, "root") || among(forThisMachine, path) {
		return
	}
	action := command.Action
	command.Action = func(c *cli.Context) error {
		dir, err := filepath.Abs(cmp.Or(e.getenv("HACTL_DEV_DIR"), defaultDevDir(e)))
		// Listing a named destination needs no cluster, and must not use the dev cluster's S3 settings.
		listsNamed := path == "backup ls" && c.Args().Present()
		if err != nil || slices.ContainsFunc(targetFlags, c.IsSet) || listsNamed {
			return action(c)
		}
		f := dev.Find(e.machine, dir)
		if f == nil {
			return action(c)
		}
		name := c.String("name")
		if path == "etcd member replace" { // it must run on that master
			name = c.Args().First()
		}
		if name, err = f.Pick(c.Context, name); err != nil {
			return err
		}
		fmt.Fprintf(e.stderr, "using master %s of the dev cluster in %s\n", name, f.Dir)
		e.foundDev = true
		if err := c.Set("root", f.Layout(name).Root); err != nil {
			return err
		}
		return action(c)
	}
}
