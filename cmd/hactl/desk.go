package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/kube/revoke"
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

// deskTarget returns the cluster that deskFlags select.
func deskTarget(c *cli.Context, e *env) (relay.Target, error) {
	selected, err := contexts.Get(e.getenv, contextName(c, e))
	if err = cmp.Or(checkContextFlag(c), err); err != nil {
		return relay.Target{}, err
	}
	return relay.NewTarget(e.getenv, selected)
}

// checkContextFlag refuses --context "", which is usually a script's unset variable: it must not
// mean the current cluster.
func checkContextFlag(c *cli.Context) error {
	if c.IsSet("context") && c.String("context") == "" {
		return exitcode.Errorf(exitcode.Usage, "--context is empty").WithHint("hactl context ls")
	}
	return nil
}

// onDesk reports whether a command acts over SSH: if a context is named, or if one is the current one and
// the command can mean no other cluster.
func onDesk(c *cli.Context, e *env) (bool, error) {
	target := slices.IndexFunc(targetFlags, c.IsSet)
	switch {
	case target >= 0 && c.IsSet("context"):
		return false, exitcode.Errorf(exitcode.Usage, "--context cannot be used with --%s, which names something on this machine", targetFlags[target])
	case target >= 0:
		return false, nil
	case c.IsSet("context") || contextName(c, e) != "":
		return true, checkContextFlag(c)
	case dev.IsReal(e.machine), dev.Find(e.machine, cmp.Or(e.getenv("HACTL_DEV_DIR"), defaultDevDir(e))) != nil:
		return false, nil
	}
	all, err := contexts.List(e.getenv) // if none of them is the current one, the user is told to choose
	return len(all) > 0, err
}

// onMaster calls do with the machine that --via or --name selects, or else with a master that responds:
// preferably not the one called last.
func onMaster(c *cli.Context, e *env, last string, do func(relay.Target, *remote.Session, *remote.Host) error) error {
	target, err := deskTarget(c, e)
	if err != nil {
		return err
	}
	selected := target.Context
	s, err := openSSH(c, e)
	if err != nil {
		return err
	}
	defer s.Close()
	var h *remote.Host
	if via, all := cmp.Or(c.String("via"), c.String("name")), target.Cluster.Machines(); via != "" {
		i := slices.IndexFunc(all, func(m config.Machine) bool { return m.Name == via })
		if i < 0 {
			return exitcode.Errorf(exitcode.Usage, "%s lists no machine %q", selected.File, via)
		}
		h = s.Host(all[i])
		if !all[i].Master {
			err = refuseRevoked(c, e, target, s, via)
		}
		if err == nil {
			err = target.Verify(c.Context, h, via)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", via, err)
		}
	} else if h, err = target.Pick(c.Context, s, last); err != nil {
		return fmt.Errorf("context %s: %w", selected.Name, err)
	}
	fmt.Fprintf(e.stderr, "using %s of context %s\n", h.Name(), selected.Name)
	return do(target, s, h)
}

// refuseRevoked precedes the login to a worker. It only warns if the cluster does not answer, which may be the very
// reason for looking at that worker.
func refuseRevoked(c *cli.Context, e *env, target relay.Target, s *remote.Session, worker string) error {
	switch revoked, err := target.Revoked(c.Context, s, worker); {
	case revoked:
		return revoke.Refusal()
	case c.Err() != nil:
		return context.Cause(c.Context)
	case err != nil:
		warn(e, fmt.Sprintf("going on without knowing whether %s was revoked: %v", worker, err))
	}
	return nil
}
