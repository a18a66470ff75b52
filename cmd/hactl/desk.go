package main

import (
	"cmp"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/contexts"
)

const contextEnv = "HACTL_CONTEXT"

// deskFlags select a cluster on the administrator's machine. contextName reads the flag's environment
// variable, so that IsSet means that it was typed.
func deskFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{
		Name: "context", Usage: "act over SSH on the cluster with this `NAME`; see hactl context [$" + contextEnv + "]",
	}}
}

// contextName returns the context that the user has named; empty: the current one.
func contextName(c *cli.Context, e *env) string {
	return cmp.Or(c.String("context"), e.getenv(contextEnv))
}

// deskCluster returns the cluster that deskFlags select.
func deskCluster(c *cli.Context, e *env) (*config.Cluster, error) {
	if err := checkContextFlag(c); err != nil {
		return nil, err
	}
	return contexts.Resolve(e.getenv, contextName(c, e))
}

// checkContextFlag refuses --context "", which is usually a script's unset variable: it must not
// mean the current cluster.
func checkContextFlag(c *cli.Context) error {
	if c.IsSet("context") && c.String("context") == "" {
		return exitcode.Errorf(exitcode.Usage, "--context is empty").WithHint("hactl context ls")
	}
	return nil
}
