package apply

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
)

// fleet has a way to each machine that the run has come to know.
type fleet struct {
	*Config
	board *board

	masters, workers []config.Machine // those of the file, less Without
	machines         map[string]machine
}

func newFleet(cfg *Config, board *board) *fleet {
	listed := slices.DeleteFunc(cfg.Cluster.Machines(), func(m config.Machine) bool { return slices.Contains(cfg.Without, m.Name) })
	masters := slices.DeleteFunc(slices.Clone(listed), func(m config.Machine) bool { return !m.Master })
	return &fleet{Config: cfg, board: board, masters: masters, workers: listed[len(masters):], machines: map[string]machine{}}
}

func (f *fleet) add(machines []config.Machine) {
	for _, m := range machines {
		if _, known := f.machines[m.Name]; !known {
			f.machines[m.Name] = machine{f.Files.behindProxy(f.Host(m)), f.board.of(m.Name)}
		}
	}
}

// logIn logs in to all masters at once, and reports all that fail.
func (f *fleet) logIn(ctx context.Context) error {
	f.add(f.masters)
	return each(f.Parallel, f.masters, func(m config.Machine) error {
		_, err := f.machines[m.Name].output(ctx, "true")
		if e := (*exitcode.Error)(nil); errors.Is(err, remote.ErrUnreachable) && errors.As(err, &e) {
			err = exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("%s; if it is down, go on without it: --without %s", e.Hint, m.Name)
		}
		return fault(m.Name, err)
	})
}

// each calls do for all items, so many side by side, and joins the errors in their order.
func each[T any](parallel int, items []T, do func(T) error) error {
	errs := make([]error, len(items))
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, item := range items {
		g.Go(func() error { errs[i] = do(item); return nil })
	}
	_ = g.Wait()
	return errors.Join(errs...)
}

func fault(machine string, err error) error {
	if err == nil {
		return nil
	}
	return &plan.Fault{Machine: machine, Err: err}
}

// heartbeat is well below the minute after which a machine takes a silent administrator for gone.
const heartbeat = 10 * time.Second

// commandLease ends a command of an administrator who has fallen silent before the lock is free. The lock's last
// heartbeat may be older than the command's, and the command needs time to stop.
const commandLease = 40 * time.Second

// lock is the lock of all masters, which keeps other administrators out.
type lock struct {
	*Config
	fleet *fleet

	held    context.Context // ends if a master's lock is lost; nil: no lock was taken
	cancel  context.CancelCauseFunc
	holders sync.WaitGroup
}

// take takes the lock of each master, in order, so that one of two administrators gets all. No command of an
// earlier run is at work on those masters afterwards. The caller must call release, also after an error.
func (l *lock) take(ctx context.Context) error {
	l.held, l.cancel = context.WithCancelCause(ctx)
	var survivors []survivor
	for _, m := range l.fleet.masters {
		got := make(chan error, 1)
		found := func(goal string) { survivors = append(survivors, survivor{m.Name, goal}) }
		l.holders.Go(func() { l.cancel(fault(m.Name, l.fleet.machines[m.Name].hold(l.held, l.By, l.goal(), found, got))) })
		if err := <-got; err != nil {
			return fault(m.Name, err)
		}
	}
	return l.succeed(l.held, survivors)
}

// guard returns the context that ends with the lock, or ctx if no lock was taken.
func (l *lock) guard(ctx context.Context) context.Context { return cmp.Or(l.held, ctx) }

func (l *lock) release() {
	if l.held != nil {
		l.cancel(nil)
		l.holders.Wait()
	}
}

// hold takes the lock, sends the outcome to got, and keeps the lock until ctx ends or the lock is lost. If a command of an
// earlier run is still at work, it first calls found with that run's goal.
func (m machine) hold(ctx context.Context, by, goal string, found func(goal string), got chan<- error) error {
	input, beats := io.Pipe()
	defer input.Close()
	go func() {
		defer beats.Close()
		for sleep.For(ctx, heartbeat) {
			_, _ = io.WriteString(beats, ".\n")
		}
	}()
	output, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		who := by + " since " + time.Now().UTC().Format(time.RFC3339)
		ended <- m.host.Run(ctx, remote.Command{Args: shell("lock", who, goal), Stdin: input, Stdout: w})
		_ = w.Close()
	}()
	line, _ := bufio.NewReader(output).ReadString('\n')
	_ = output.Close()
	earlier, busy := strings.CutPrefix(line, "locked beside ")
	if busy {
		found(strings.TrimSpace(earlier))
	}
	if busy || line == "locked\n" {
		got <- nil
		return exitcode.Errorf(exitcode.Unreachable, "its lock was lost: %w", cmp.Or(<-ended, io.EOF)).WithHint("the same command continues")
	}
	err := <-ended
	exit, exited := errors.AsType[*remote.ExitError](err)
	refused := exited && exit.Code == exitcode.Refused
	if err == nil || refused {
		err = exitcode.Errorf(exitcode.Refused, "another hactl apply is at work: %s", plain.Text(strings.TrimSpace(line))).
			WithHint("wait for it; a lock ends at most a minute after its connection")
	}
	got <- err
	return err
}
