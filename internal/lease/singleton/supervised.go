package singleton

import (
	"context"
	"crypto/rand"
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
	"github.com/hactl/hactl/internal/units/systemd"
)

// supervised is podmaster's side of a supervisor and of the work that the supervisor supervises.
type supervised struct {
	supervisor *process.Process // nil: the supervisor runs in its own unit
	gone       <-chan struct{}  // closed when the supervisor has ended
	orders     *os.File
	mu         sync.Mutex // for writing to orders
	ended      chan supervisorReport
	pid        int

	suspended chan time.Duration // the latest supervisorReport.Suspended
}

// startSupervised starts a supervisor as a child process and gives it its job. If the command cannot be
// started, it returns the command's error.
func startSupervised(ctx context.Context, self []string, job supervisorJob, stdin *os.File) (*supervised, error) {
	deathR, deathW, err := os.Pipe() // see killWithParent
	if err != nil {
		return nil, err
	}
	s, err := armSupervisor(ctx, job, func(orders, reports *os.File) (*process.Process, error) {
		return process.Start(process.Config{
			Path: self[0], Args: self[1:], Env: os.Environ(),
			Stdin: stdin, Stdout: os.Stdout, Stderr: os.Stderr,
			ExtraFiles: []*os.File{orders, reports, deathR, deathW},
			// When podmaster dies, the supervisor must not die, too, but act. It notices the end of
			// the pipe, and SIGCONT wakes it if it was stopped.
			DeathSignal: syscall.SIGCONT,
			KeepGroup:   true,
		})
	})
	_ = deathW.Close()
	if err != nil {
		return nil, errors.Join(err, deathR.Close())
	}
	go func() {
		<-s.gone
		_ = deathR.Close()
	}()
	return s, nil
}

// startSupervisedInUnit starts a supervisor in its own unit, and gives it its job. self is this binary, and work
// names what is supervised.
func startSupervisedInUnit(
	ctx context.Context, startHelper func(context.Context, systemd.Helper) error, self, work string, job supervisorJob,
) (*supervised, error) {
	return armSupervisor(ctx, job, func(orders, reports *os.File) (*process.Process, error) {
		return nil, startHelper(ctx, systemd.Helper{
			Unit: "podmaster-guard-" + rand.Text()[:10], Text: "podmaster's supervisor of " + work,
			Exec: []string{self, UnitSupervisorArg}, Stdin: orders, Stdout: reports,
		})
	})
}

// armSupervisor calls start to start a supervisor, and gives it its job. start returns nil if the supervisor
// is not a child process.
func armSupervisor(ctx context.Context, job supervisorJob, start func(orders, reports *os.File) (*process.Process, error)) (*supervised, error) {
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
	s := &supervised{supervisor: p, orders: ordersW, ended: make(chan supervisorReport, 1), suspended: make(chan time.Duration, 1)}
	silent := make(chan struct{})
	s.gone = silent
	if p != nil {
		s.gone = p.Done()
	}
	started := make(chan supervisorReport, 1)
	go func() {
		defer close(silent)
		s.read(reportsR, started)
	}()
	if err := s.send(job); err != nil {
		return nil, errors.Join(err, s.kill())
	}
	select {
	case r, ok := <-started:
		switch {
		case !ok:
			return nil, errors.Join(errors.New("the supervisor ended before the command started"), s.kill())
		case r.Err != "":
			return nil, errors.Join(errors.New(r.Err), s.kill())
		}
		s.pid = r.PID
		if p == nil {
			go hangUp(reportsR, r.PID)
		}
		return s, nil
	case <-ctx.Done():
		return nil, errors.Join(errors.New("the lease ended while the command was started"), s.kill())
	}
}

// hangUp stops the reading of reports when the supervisor has died. The pipe does not end on its own,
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

// read passes the supervisor's reports on: the first report to started, the last to s.ended, and the
// others to s.suspended.
func (s *supervised) read(reports *os.File, started chan<- supervisorReport) {
	defer reports.Close()
	defer close(s.ended)
	defer close(started)
	dec := json.NewDecoder(reports)
	for {
		var r supervisorReport
		if err := dec.Decode(&r); err != nil {
			return
		}
		if r.Ended {
			s.ended <- r
			return
		}
		if r.Suspended != 0 {
			select {
			case <-s.suspended: // an earlier report that nobody has received
			default:
			}
			s.suspended <- r.Suspended
			continue
		}
		select {
		case started <- r:
		default: // the supervisor reports only one start
		}
	}
}

// send sends the supervisor its job or an order.
func (s *supervised) send(message any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, err := json.Marshal(message)
	if err != nil {
		return err
	}
	// A stopped supervisor does not read, but the pipe has room for some thousand orders.
	if err := writeWithin(s.orders, b, pipeWriteTimeout); err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	return nil
}

// pipeWriteTimeout is how long an order waits for room in a full pipe.
const pipeWriteTimeout = 100 * time.Millisecond

// writeWithin writes b, and gives up if the pipe stays full for limit. What fits is written without a
// deadline, because on a busy machine that may pass before this process runs again.
func writeWithin(pipe *os.File, b []byte, limit time.Duration) error {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		n, _ := unix.Write(int(fd), b) // the pipe does not block, and Write repeats an error
		b = b[max(n, 0):]
	})
	if err != nil || len(b) == 0 {
		return err
	}
	_ = pipe.SetWriteDeadline(time.Now().Add(limit))
	_, err = pipe.Write(b)
	return err
}

// confirmEvery is how often a supervisor that has suspended its command hears from podmaster.
const confirmEvery = 200 * time.Millisecond

// follow sends the supervisor every new deadline, less margin, until ctx ends. It calls tell with true
// when the supervisor has suspended the command, and with false before the supervisor may continue it.
func (s *supervised) follow(ctx context.Context, term *lease.Term, margin time.Duration, tell func(suspended bool)) {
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
		if err := s.send(supervisorOrder{Deadline: end - margin}); err != nil {
			return // the supervisor has ended, or it is stuck and keeps its last deadline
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
		case since := <-s.suspended:
			if since == end-margin { // otherwise the supervisor has a later deadline to read
				set(true)
			}
		case <-confirm:
		case <-ctx.Done():
			return
		}
	}
}

// reapTimeout is how long to wait until killed processes are gone. It takes that long only if
// the kernel holds one in an uninterruptible sleep.
const reapTimeout = 10 * time.Second

// kill kills the supervisor, the command and all their descendants, whatever state they are in. It
// returns lease.ErrUnconfirmed if any of them is left.
func (s *supervised) kill() error {
	defer s.close()
	if s.supervisor == nil { // the supervisor is not our child, but acts when the pipe ends
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), reapTimeout)
	defer cancel()
	if err := process.KillDescendants(ctx); err != nil {
		return fmt.Errorf("%w: %w", lease.ErrUnconfirmed, err)
	}
	s.supervisor.Wait()
	process.ReapOrphans(s.supervisor)
	return nil
}

// finish waits for the end of a supervisor that has nothing left to supervise, and kills it if that
// takes too long.
func (s *supervised) finish(patience time.Duration) error {
	s.close()
	select {
	case <-s.gone:
		return nil
	case <-time.After(patience):
		return s.kill()
	}
}

func (s *supervised) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.orders.Close()
}
