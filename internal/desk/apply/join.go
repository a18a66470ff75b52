package apply

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status/older"
)

// staleReadyTime is how long Kubernetes gets to notice that a restored node is gone, which takes it about a minute.
// A node that stays ready is another machine's.
const staleReadyTime = 3 * time.Minute

// joins admits workers to the cluster.
type joins struct {
	*Config
	machines map[string]machine
	found    *findings
	lead     *leadMaster
	plan     *plan.Plan

	roster     cached[roster.Roster] // read anew, because the joins follow the masters' upgrade
	directions cached[joining.Ticket]
}

// cached is a value that all joins of a run share. A failure to get it is not remembered.
type cached[T any] struct {
	mu    sync.Mutex
	value T
	known bool
}

func (c *cached[T]) get(fetch func() (T, error)) (_ T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.known {
		c.value, err = fetch()
		c.known = err == nil
	}
	return c.value, err
}

// joinWorker runs hactl join on a worker. The worker only gets a token if the cluster has no node of its name, or if the
// user has said that the machine takes that node's place.
func (j *joins) joinWorker(ctx context.Context, m machine, task plan.Task) error {
	name := task.Machine
	nodes, unknown := j.roster.get(func() (roster.Roster, error) { return j.lead.readRoster(ctx) })
	f, isNew := j.found.Machines[name], unknown == nil && !nodes.Has(name)
	if errors.Is(unknown, roster.ErrTooOld) { // without the revocations, a missing node is not enough
		isNew = !nodes.Has(name) && f.Uncertified && !j.wasListed(name)
	}
	join := func(t joining.Ticket) error {
		args := slices.Concat([]string{"join", "--worker", "--token-file", "-", "--name", name}, j.joinFlags(name))
		if task.BeforeNetwork {
			_, err := m.hactl(ctx, t.String(), append(args, "--register-only")...)
			if !older.LacksFlag(err, "register-only") {
				return err
			}
		}
		_, err := m.hactl(ctx, t.String(), args...)
		return err
	}
	restored := j.Backup != nil && f.Role == plan.None // its node is from the backup
	switch {
	case nodes.Refuses(name):
		return revoke.Refusal()
	case isNew || restored || slices.Contains(j.Rejoin, name):
		t, err := j.ticketFor(ctx, m, name)
		if err != nil {
			return err
		}
		defer j.revokeTicket(ctx, t)
		return steps.Wait{
			Every: askAgain, Patience: staleReadyTime,
			Passing: func(err error) bool { return restored && exitcode.ReasonOf(err) == exitcode.NameInUse },
			Say:     func(string) { m.say("waiting: the backup's node %s still counts as ready", name) },
		}.Retry(ctx, func(context.Context) error { return join(t) })
	}
	t, err := j.directions.get(func() (joining.Ticket, error) { return j.newDirections(ctx) })
	if err != nil {
		return err
	}
	switch err = join(t); {
	case exitcode.ReasonOf(err) != exitcode.TokenRefused:
		return err
	case unknown != nil:
		return exitcode.Errorf(exitcode.Of(unknown), "it needs a token, and may have been a node before: %w", unknown).
			WithHint("the same command again; or with --rejoin %s, if you trust the machine", name)
	}
	return needsRejoin(name)
}

// awaitWorkers waits until the workers are ready that have joined before their network plugin.
func (j *joins) awaitWorkers(ctx context.Context) error {
	early := slices.DeleteFunc(j.plan.Tasks(), func(t plan.Task) bool { return !t.BeforeNetwork })
	return each(j.Parallel, early, func(t plan.Task) error {
		return fault(t.Machine, j.machines[t.Machine].do(ctx, append([]string{"join", "--worker"}, j.joinFlags(t.Machine)...)...))
	})
}

// wasListed reports whether the masters' cluster.yaml may have had the worker before this run.
func (j *joins) wasListed(name string) bool {
	lead := j.found.Lead()
	if c := j.found.Machines[lead].Config; c != nil {
		_, listed := c.WorkerByName(name)
		return listed
	}
	return lead != ""
}

func needsRejoin(name string) error {
	return exitcode.Errorf(exitcode.Refused, "the cluster has a node %s, and this machine has no valid certificate for it", name).
		WithHint("if you have reinstalled the machine, or its certificate has expired: the same command with --rejoin %s", name)
}

// ticketFor returns a ticket for one node, if the masters can make such a ticket.
func (j *joins) ticketFor(ctx context.Context, m machine, name string) (joining.Ticket, error) {
	t, err := j.newTicket(ctx, "--node", name)
	if exitcode.Of(err) != exitcode.Usage {
		return t, err
	}
	m.say("warning: its token is valid for any node's name: the masters' hactl is too old, or their authorization cannot limit it")
	return j.newTicket(ctx)
}

// newDirections returns a ticket that admits nobody. It tells a node where the masters are now. Its token is in a
// Secret for a moment, which a node's pods may be able to read, so the token is not good for a real node's name either.
func (j *joins) newDirections(ctx context.Context) (joining.Ticket, error) {
	t, err := j.ticketFor(ctx, j.lead.quiet(), "nobody.invalid")
	if err == nil {
		j.revokeTicket(ctx, t)
		t.Token, t.Until = "000000.0000000000000000", time.Time{} // a ticket must have a token
	}
	return t, err
}

func (j *joins) newTicket(ctx context.Context, flags ...string) (joining.Ticket, error) {
	out, err := j.lead.quiet().hactl(ctx, "", append([]string{"token", "create", "--worker", "--yes", "--ttl", tokenTime.String()}, flags...)...)
	if err != nil {
		return joining.Ticket{}, err
	}
	return joining.ParseTicket(string(out))
}

// revokeTicket also works after Ctrl-C. A failure is harmless: the token expires.
func (j *joins) revokeTicket(ctx context.Context, t joining.Ticket) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	id, _, _ := strings.Cut(t.Token, ".")
	_ = j.lead.quiet().do(ctx, "token", "revoke", "--yes", id)
}

// tokenTime outlasts a join.
const tokenTime = time.Hour
