package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
)

// staleReadyTime is how long Kubernetes gets to notice that a restored node is gone, which takes it about a minute.
// One that stays ready is another machine's.
const staleReadyTime = 3 * time.Minute

func (r *run) readRoster(ctx context.Context) (roster.Roster, error) {
	nodes, err := roster.Ask(ctx, r.lead().host, r.Cluster.Kubernetes.BinDir)
	if err != nil {
		err = fmt.Errorf("ask %s about the cluster's nodes: %w", r.leadName(), err)
	}
	return nodes, err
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

// joinWorker runs hactl join on a worker. It only gets a token if the cluster has no node of its name, or if the
// user has said that the machine takes that node's place.
func (r *run) joinWorker(ctx context.Context, m machine, task plan.Task) error {
	name := task.Machine
	nodes, unknown := r.roster.get(func() (roster.Roster, error) { return r.readRoster(ctx) })
	f, isNew := r.input.Machines[name], unknown == nil && !nodes.Has(name)
	if errors.Is(unknown, roster.ErrTooOld) { // without the revocations, a missing node is not enough
		isNew = !nodes.Has(name) && f.Uncertified && !r.wasListed(name)
	}
	join := func(t joining.Ticket) error {
		args := slices.Concat([]string{"join", "--worker", "--token-file", "-", "--name", name}, r.joinFlags(name))
		if task.BeforeNetwork {
			_, err := m.hactl(ctx, t.String(), append(args, "--register-only")...)
			if isTooOld := exitcode.Of(err) == exitcode.Usage && strings.Contains(err.Error(), "register-only"); !isTooOld {
				return err
			}
		}
		_, err := m.hactl(ctx, t.String(), args...)
		return err
	}
	restored := r.Backup != nil && f.Role == plan.None // its node is from the backup
	switch {
	case nodes.Refuses(name):
		return revoke.Refusal()
	case isNew || restored || slices.Contains(r.Rejoin, name):
		t, err := r.ticketFor(ctx, m, name)
		if err != nil {
			return err
		}
		defer r.revokeTicket(ctx, t)
		return steps.Wait{
			Every: askAgain, Patience: staleReadyTime,
			Passing: func(err error) bool { return restored && exitcode.ReasonOf(err) == exitcode.NameInUse },
			Say:     func(string) { m.say("waiting: the backup's node %s still counts as ready", name) },
		}.Retry(ctx, func(context.Context) error { return join(t) })
	}
	t, err := r.directions.get(func() (joining.Ticket, error) { return r.newDirections(ctx) })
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
func (r *run) awaitWorkers(ctx context.Context) error {
	early := slices.DeleteFunc(r.plan.Tasks(), func(t plan.Task) bool { return !t.BeforeNetwork || r.DryRun })
	return each(r.Parallel, early, func(t plan.Task) error {
		return fault(t.Machine, r.machines[t.Machine].do(ctx, append([]string{"join", "--worker"}, r.joinFlags(t.Machine)...)...))
	})
}

// wasListed reports whether the masters' cluster.yaml may have had the worker before this run.
func (r *run) wasListed(name string) bool {
	lead := r.input.Lead()
	if c := r.input.Machines[lead].Config; c != nil {
		_, listed := c.WorkerByName(name)
		return listed
	}
	return lead != ""
}

func needsRejoin(name string) error {
	return exitcode.Errorf(exitcode.Refused, "the cluster has a node %s, and this machine has no valid certificate for it", name).
		WithHint("if you have reinstalled the machine, or its certificate has expired: the same command with --rejoin %s", name)
}

// predictRejoins returns, for a dry run, the errors of the workers that would get no token although they need one.
func (r *run) predictRejoins() error {
	var faults []error
	for _, t := range r.plan.Tasks() {
		_, worker := r.Cluster.WorkerByName(t.Machine)
		joins := worker && r.Backup == nil && (t.Action == plan.JoinWorker || t.Action == plan.UpgradeNode)
		if joins && r.input.Machines[t.Machine].Uncertified && r.rosterBefore.Has(t.Machine) && !slices.Contains(r.Rejoin, t.Machine) {
			faults = append(faults, fault(t.Machine, needsRejoin(t.Machine)))
		}
	}
	return errors.Join(faults...)
}

// ticketFor returns a ticket for one node, if the masters can make such a one.
func (r *run) ticketFor(ctx context.Context, m machine, name string) (joining.Ticket, error) {
	t, err := r.newTicket(ctx, "--node", name)
	if exitcode.Of(err) != exitcode.Usage {
		return t, err
	}
	m.say("warning: its token is valid for any node's name: the masters' hactl is too old, or their authorization cannot limit it")
	return r.newTicket(ctx)
}

// newDirections returns a ticket that admits nobody. It tells a node where the masters are now. Its token is in a
// Secret for a moment, which a node's pods may be able to read, so it is not good for a real node's name either.
func (r *run) newDirections(ctx context.Context) (joining.Ticket, error) {
	t, err := r.ticketFor(ctx, r.lead().quiet(), "nobody.invalid")
	if err == nil {
		r.revokeTicket(ctx, t)
		t.Token, t.Until = "000000.0000000000000000", time.Time{} // a ticket must have one
	}
	return t, err
}

func (r *run) newTicket(ctx context.Context, flags ...string) (joining.Ticket, error) {
	out, err := r.lead().quiet().hactl(ctx, "", append([]string{"token", "create", "--worker", "--yes", "--ttl", tokenTime.String()}, flags...)...)
	if err != nil {
		return joining.Ticket{}, err
	}
	return joining.ParseTicket(string(out))
}

// revokeTicket also works after Ctrl-C. It may fail: the token expires.
func (r *run) revokeTicket(ctx context.Context, t joining.Ticket) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	id, _, _ := strings.Cut(t.Token, ".")
	_ = r.lead().quiet().do(ctx, "token", "revoke", "--yes", id)
}

// tokenTime outlasts a join.
const tokenTime = time.Hour

// admit prepares the cluster for the masters that a stage adds.
func (r *run) admit(ctx context.Context, s plan.Stage) error {
	r.masterToken = sync.OnceValues(func() ([]byte, error) { return r.newMasterToken(ctx) })
	return each(r.Parallel, s.Share, func(name string) error {
		return fault(name, r.machines[name].putConfig(ctx, layout.Layout{}.ConfigFile(), s.Tasks[0].Config))
	})
}

// newMasterToken returns the token with which masters meet.
func (r *run) newMasterToken(ctx context.Context) ([]byte, error) {
	if r.input.Lead() == "" {
		return []byte(pki.NewToken(time.Now().Add(24*time.Hour)) + "\n"), nil
	}
	read := func() ([]byte, error) { return r.lead().output(ctx, "cat", r.Cluster.Token.File) }
	if token, err := read(); err == nil && pki.TokenValid(strings.TrimSpace(string(token)), time.Now().Add(tokenTime)) == nil {
		return token, nil
	}
	if err := r.lead().quiet().do(ctx, "token", "rotate", "--yes", "--ttl", (2 * tokenTime).String()); err != nil {
		return nil, err
	}
	return read()
}
