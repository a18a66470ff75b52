package reboot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/status"
)

// survey changes nothing. It returns the machines in the order of their turns, each as it is now.
func (r *run) survey(ctx context.Context) (machines []*machine, leftOut []string, err error) {
	chosen, err := choose(r.Cluster, r.Machines)
	if err != nil {
		return nil, nil, err
	}
	known, err := r.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	var later []*machine
	for _, c := range chosen {
		if !c.Master && revoke.Among(known.Revoked, c.Name) { // a login would give it sudo's password
			return nil, nil, fmt.Errorf("nothing was changed: %s: %w", c.Name, revoke.Refusal())
		}
		m := &machine{Machine: c, host: r.Host(c), outcome: Outcome{Name: c.Name, Result: pending}}
		if m.begun, err = inMaintenance(known.Machines, m.Name); err != nil {
			return nil, nil, err
		}
		if m.begun { // where the last run stopped comes first: no other master could go down, and no further worker should
			machines = append(machines, m)
		} else {
			later = append(later, m)
		}
	}
	machines = append(machines, later...)
	leftOut = []string{}
	for _, k := range known.Machines {
		if len(r.Machines) == 0 && !slices.Contains(names(machines), k.Machine) {
			leftOut = append(leftOut, k.Machine)
			r.say(k.Machine, "is left out: cluster.yaml does not name it")
		}
	}
	return machines, leftOut, each(machines, func(m *machine) error { return r.examine(ctx, m) })
}

// examine inspects m, and settles its outcome if it gets no turn.
func (r *run) examine(ctx context.Context, m *machine) error {
	err := r.inspect(ctx, m)
	silent := errors.Is(err, remote.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case m.begun && !errors.Is(err, errWrongMachine): // its turn waits for it
	case !m.Master && silent:
		m.outcome.Result, m.outcome.Error = failed, err.Error()
		r.say(m.Name, "is left out: "+err.Error())
	case err != nil:
		return fmt.Errorf("nothing was changed: %s: %w", m.Name, err)
	case m.rebooted() && !r.Again:
		m.outcome.Result = skipped
		r.say(m.Name, "is skipped: an unfinished run has rebooted it (--again starts over)")
	}
	return nil
}

// choose returns the machines with the names, or all, in the order of the file: masters first.
func choose(c *config.Cluster, wanted []string) ([]config.Machine, error) {
	if len(c.Masters) == 0 {
		return nil, exitcode.Errorf(exitcode.Usage, "the cluster.yaml of %s lists no masters", c.Name).WithHint("use masters: instead of discovery:")
	}
	all := c.Machines()
	for _, name := range wanted {
		if !slices.ContainsFunc(all, func(m config.Machine) bool { return m.Name == name }) {
			return nil, exitcode.Errorf(exitcode.Usage, "the cluster.yaml of %s names no master or worker %q", c.Name, name).
				WithHint("--all --dry-run lists them")
		}
	}
	return slices.DeleteFunc(all, func(m config.Machine) bool { return len(wanted) > 0 && !slices.Contains(wanted, m.Name) }), nil
}

// inMaintenance reports whether hactl reboot has begun a machine's maintenance. It refuses a maintenance that
// somebody else has begun, and a machine that is not in the cluster.
func inMaintenance(known []status.Maintenance, name string) (bool, error) {
	i := slices.IndexFunc(known, func(k status.Maintenance) bool { return k.Machine == name })
	switch {
	case i < 0:
		return false, exitcode.Errorf(exitcode.Refused, "%s is in cluster.yaml, but not in the cluster", name).
			WithHint("hactl apply; or name the machines to reboot")
	case known[i].State != "" && !strings.HasPrefix(known[i].Reason, ownReason):
		return false, exitcode.Errorf(exitcode.Refused, "%s, which hactl reboot has not begun, and will not end", known[i]).
			WithHint("hactl maintenance end %s; or name the machines to reboot", plain.Word(name))
	}
	return known[i].State != "", nil
}

// turns groups the pending machines: a master goes alone, and workers in batches. Those whose maintenance has
// begun share no batch with others.
func turns(machines []*machine, size int) (batches [][]*machine) {
	for _, m := range machines {
		last := len(batches) - 1
		switch {
		case m.outcome.Result != pending:
		case last < 0 || m.Master || batches[last][0].Master || batches[last][0].begun != m.begun || len(batches[last]) >= size:
			batches = append(batches, []*machine{m})
		default:
			batches[last] = append(batches[last], m)
		}
	}
	return batches
}
