package apply

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/remote"
)

// heartbeat is well below the minute after which a machine takes a silent administrator for gone.
const heartbeat = 10 * time.Second

// commandLease ends a command of an administrator who has fallen silent before the lock is free. The lock's last
// heartbeat may be older than the command's, and the command needs time to stop.
const commandLease = 40 * time.Second

// logIn does so on all masters at once, and reports all that fail.
func (r *run) logIn(ctx context.Context, masters []config.Machine) error {
	r.add(masters)
	return each(r.Parallel, masters, func(m config.Machine) error {
		_, err := r.machines[m.Name].output(ctx, "true")
		if e := (*exitcode.Error)(nil); errors.Is(err, remote.ErrUnreachable) && errors.As(err, &e) {
			err = exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("%s; if it is down, go on without it: --without %s", e.Hint, m.Name)
		}
		return fault(m.Name, err)
	})
}

// lock takes the lock of each master, in order, so that one of two administrators gets all. The returned
// context ends if one is lost. No command of an earlier run is at work on those masters afterwards.
func (r *run) lock(ctx context.Context, masters []config.Machine) (locked context.Context, unlock func(), err error) {
	locked, cancel := context.WithCancelCause(ctx)
	var holders sync.WaitGroup
	unlock = func() { cancel(nil); holders.Wait() }
	var survivors []survivor
	for _, m := range masters {
		got := make(chan error, 1)
		found := func(goal string) { survivors = append(survivors, survivor{m.Name, goal}) }
		holders.Go(func() { cancel(fault(m.Name, r.machines[m.Name].hold(locked, r.By, r.goal(), found, got))) })
		if err := <-got; err != nil {
			unlock()
			return nil, nil, fault(m.Name, err)
		}
	}
	if err := r.succeed(locked, survivors); err != nil {
		unlock()
		return nil, nil, err
	}
	return locked, unlock, nil
}

// hold takes the lock, sends the outcome to got, and keeps the lock until ctx ends or it is lost. If a command of an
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
	if exit := (*remote.ExitError)(nil); err == nil || errors.As(err, &exit) && exit.Code == exitcode.Refused {
		err = exitcode.Errorf(exitcode.Refused, "another hactl apply is at work: %s", plain.Text(strings.TrimSpace(line))).
			WithHint("wait for it; a lock ends at most a minute after its connection")
	}
	got <- err
	return err
}
