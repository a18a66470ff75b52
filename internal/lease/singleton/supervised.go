package singleton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// guarded is podmaster's side of a guard and what it guards.
type guarded struct {
	guard  *process.Process // nil: it runs in its own unit
	gone   <-chan struct{}  // closed when the guard has ended
	orders *os.File
	mu     sync.Mutex // for writing to orders
	ended  chan guardReport
	pid    int

	suspended chan time.Duration // the latest guardReport.Suspended
}

// startGuarded starts a guard as a child process and gives it its job. If the command cannot be
// started, it returns the command's error.
func startGuarded(ctx context.Context, self []string, job guardJob, stdin *os.File) (*guarded, error) {
	tetherR, tetherW, err := os.Pipe() // see tether
	if err != nil {
		return nil, err
	}
	g, err := armGuard(ctx, job, func(orders, reports *os.File) (*process.Process, error) {
		return process.Start(process.Config{
			Path: self[0], Args: self[1:], Env: os.Environ(),
			Stdin: stdin, Stdout: os.Stdout, Stderr: os.Stderr,
			ExtraFiles: []*os.File{orders, reports, tetherR, tetherW},
			// When podmaster dies, the guard must not die, too, but act. It notices the end of
			// the pipe, and SIGCONT wakes it if it was stopped.
			DeathSignal: syscall.SIGCONT,
			KeepGroup:   true,
		})
	})
	_ = tetherW.Close()
	if err != nil {
		return nil, errors.Join(err, tetherR.Close())
	}
	go func() {
		<-g.gone
		_ = tetherR.Close()
	}()
	return g, nil
}

// armGuard calls start to start a guard, and gives it its job. start returns nil if the guard
// is not a child process.
func armGuard(ctx context.Context, job guardJob, start func(orders, reports *os.File) (*process.Process, error)) (*guarded, error) {
	ordersR, ordersW, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	reportsR, reportsW, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, ordersR.Close(), ordersW.Close())
	}
	p, err := start(ordersR, reportsW)
	_ = ordersR.Close()
	_ = reportsW.Close()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("guard: %w", err), ordersW.Close(), reportsR.Close())
	}
	g := &guarded{guard: p, orders: ordersW, ended: make(chan guardReport, 1), suspended: make(chan time.Duration, 1)}
	silent := make(chan struct{})
	if g.gone = silent; p != nil {
		g.gone = p.Done()
	}
	started := make(chan guardReport, 1)
	go func() {
		defer close(silent)
		g.read(reportsR, started)
	}()
	if err := g.send(job); err != nil {
		return nil, errors.Join(err, g.kill())
	}
	select {
	case r, ok := <-started:
		switch {
		case !ok:
			return nil, errors.Join(errors.New("the guard ended before the command started"), g.kill())
		case r.Err != "":
			return nil, errors.Join(errors.New(r.Err), g.kill())
		}
		g.pid = r.PID
		if p == nil {
			go hangUp(reportsR, r.PID)
		}
		return g, nil
	case <-ctx.Done():
		return nil, errors.Join(errors.New("the term ended while the command was started"), g.kill())
	}
}

// hangUp stops the reading of reports when the guard has died. The pipe does not end by itself,
// because systemd also has its writing end.
func hangUp(reports *os.File, pid int) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err == nil {
		defer unix.Close(fd)
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		for {
			if _, err := unix.Poll(fds, -1); !errors.Is(err, unix.EINTR) {
				break
			}
		}
	}
	_ = reports.SetReadDeadline(time.Now().Add(100 * time.Millisecond)) // reports that were already sent are still read
}

// read passes the guard's reports on: the first one to started, the last one to g.ended, and the
// others to g.suspended.
func (g *guarded) read(reports *os.File, started chan<- guardReport) {
	defer reports.Close()
	defer close(g.ended)
	defer close(started)
	dec := json.NewDecoder(reports)
	for {
		var r guardReport
		if err := dec.Decode(&r); err != nil {
			return
		}
		if r.Ended {
			g.ended <- r
			return
		}
		if r.Suspended != 0 {
			select {
			case <-g.suspended: // an earlier one that nobody has received
			default:
			}
			g.suspended <- r.Suspended
			continue
		}
		select {
		case started <- r:
		default: // the guard reports only one start
		}
	}
}

// send sends the guard its job or an order.
func (g *guarded) send(message any) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	b, err := json.Marshal(message)
	if err != nil {
		return err
	}
	// A stopped guard does not read, but the pipe has room for some thousand orders.
	_ = g.orders.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := g.orders.Write(b); err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	return nil
}

// confirmEvery is how often a guard that has suspended its command hears from podmaster.
const confirmEvery = 200 * time.Millisecond

// follow sends the guard every new deadline, less margin, until ctx ends. It calls tell with true
// when the guard has suspended the command, and with false before the guard may continue it.
func (g *guarded) follow(ctx context.Context, term *lease.Term, margin time.Duration, tell func(suspended bool)) {
	suspended := false
	set := func(now bool) {
		if now != suspended {
			suspended = now
			tell(now)
		}
	}
	defer set(false)
	end, moved := term.Deadline()
	for {
		if err := g.send(guardOrder{Deadline: end - margin}); err != nil {
			return // the guard has ended, or it is stuck and keeps its last deadline
		}
		var confirm <-chan time.Time
		if suspended {
			confirm = time.After(confirmEvery)
		}
		select {
		case <-moved:
			end, moved = term.Deadline()
			if (lease.Boottime{}).Now() < end-margin {
				set(false)
			}
		case since := <-g.suspended:
			if since == end-margin { // otherwise the guard has a later deadline to read
				set(true)
			}
		case <-confirm:
		case <-ctx.Done():
			return
		}
	}
}

// killPatience is how long to wait until killed processes are gone. It takes that long only if
// the kernel holds one in an uninterruptible sleep.
const killPatience = 10 * time.Second

// kill kills the guard, the command and all their descendants, whatever state they are in. It
// returns lease.ErrUnconfirmed if any of them is left.
func (g *guarded) kill() error {
	defer g.close()
	if g.guard == nil { // it is not our child, but acts when the pipe ends
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), killPatience)
	defer cancel()
	if err := process.KillDescendants(ctx); err != nil {
		return fmt.Errorf("%w: %w", lease.ErrUnconfirmed, err)
	}
	g.guard.Wait()
	process.ReapOrphans(g.guard)
	return nil
}

// finish waits for the end of a guard that has nothing left to guard, and kills it if that
// takes too long.
func (g *guarded) finish(patience time.Duration) error {
	g.close()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-g.gone:
		return nil
	case <-timer.C:
		return g.kill()
	}
}

func (g *guarded) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	_ = g.orders.Close()
}
