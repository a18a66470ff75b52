package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
)

// headStart is how long the first machine is tried alone.
const headStart = time.Second

// mastersOf returns c's masters, with the master called last, if any, at the end.
func mastersOf(c *config.Cluster, last string) []config.Machine {
	masters := slices.DeleteFunc(c.Machines(), func(m config.Machine) bool { return !m.Master })
	if i := slices.IndexFunc(masters, func(m config.Machine) bool { return m.Name == last }); i >= 0 {
		return slices.Concat(masters[:i], masters[i+1:], masters[i:i+1])
	}
	return masters
}

// Pick returns one of the masters that responds, has been set up, and belongs to the cluster: the first, unless that
// fails or is slow. The master called last comes last. If none qualifies, the error has each master's reason.
func (t Target) Pick(ctx context.Context, s *remote.Session, last string) (*remote.Host, error) {
	masters := mastersOf(t.Cluster, last)
	records := make([]identity.Record, len(masters))
	i, err := first(ctx, masters, func(ctx context.Context, m config.Machine) error {
		is, master, err := t.identify(ctx, s.Host(m), m.Name)
		records[slices.Index(masters, m)] = is
		if err == nil && !master {
			return exitcode.Errorf(exitcode.Unreachable, "it has not been set up as a master").WithHint("hactl apply -f cluster.yaml")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	t.trust(records[i])
	return s.Host(masters[i]), nil
}

// Revoked asks a master whether the node was revoked.
func (t Target) Revoked(ctx context.Context, s *remote.Session, node string) (bool, error) {
	master, err := t.Pick(ctx, s, "")
	if err != nil {
		return false, err
	}
	nodes, err := roster.Ask(ctx, master, t.Cluster.Kubernetes.BinDir)
	if err != nil {
		return false, fmt.Errorf("%s: %w", master.Name(), err)
	}
	return nodes.Refuses(node), nil
}

// first returns the index of a machine for which try succeeds. It tries them in order, and after headStart all
// at once.
func first(ctx context.Context, machines []config.Machine, try func(context.Context, config.Machine) error) (int, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	tries, cancel := context.WithCancel(ctx)
	defer cancel()
	errs, ended := make([]error, len(machines)), make(chan int, len(machines))
	started := 0
	startUpTo := func(n int) {
		for ; started < min(n, len(machines)); started++ {
			i := started
			wg.Go(func() { errs[i] = try(tries, machines[i]); ended <- i })
		}
	}
	slow := time.NewTimer(headStart)
	defer slow.Stop()
	startUpTo(1)
	for failed := 0; failed < len(machines); {
		select {
		case <-slow.C:
			startUpTo(len(machines))
		case i := <-ended:
			if errs[i] == nil {
				return i, nil
			}
			failed++
			startUpTo(started + 1)
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return 0, context.Cause(ctx)
	}
	return 0, noMaster(machines, errs)
}

// noMaster joins the machines' errors. Code and hint are those of a machine that did respond, if any did.
func noMaster(machines []config.Machine, errs []error) error {
	if len(machines) == 0 {
		return exitcode.Errorf(exitcode.Usage, "the cluster's file lists no masters").WithHint("add them to its masters, to say where to log in")
	}
	var lines strings.Builder
	for i, m := range machines {
		fmt.Fprintf(&lines, "\n%s: %v", m.Name, errs[i])
	}
	all := exitcode.Errorf(exitcode.Unreachable, "no master can be used:%s", lines.String())
	telling := max(0, slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, remote.ErrUnreachable) }))
	if e, ok := errors.AsType[*exitcode.Error](errs[telling]); ok {
		all.Code, all.Hint = e.Code, e.Hint
	}
	return all
}
