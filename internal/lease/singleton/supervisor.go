package singleton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/internal/units/systemd"
)

// The supervisor's file descriptors, besides the standard ones, which the command gets. Nothing is
// sent through the pipe of the last two; see killWithParent.
const (
	supervisorOrdersFD  = 3
	supervisorReportsFD = 4
	parentDeathR        = 5
	parentDeathW        = 6
)

// supervisorJob is the first message that podmaster sends to a supervisor: what to supervise (one of the
// first three fields), and until when.
type supervisorJob struct {
	Command *supervisedCommand `json:"command,omitempty"`
	File    supervisedFile     `json:"file,omitempty"`
	Unit    *supervisedUnit    `json:"unit,omitempty"`
	Orphan  json.RawMessage    `json:"orphan,omitempty"` // for SupervisorMain's orphan
	// Deadline is the moment by which the work must be dead, on CLOCK_BOOTTIME. A standby gets
	// Deadline and Orphan with the order Begin.
	Deadline time.Duration `json:"deadline"`
}

// supervisorOrder is each further message from podmaster. The messages are JSON values, one after
// another.
type supervisorOrder struct {
	Deadline time.Duration  `json:"deadline,omitempty"` // replaces an earlier deadline
	Signal   syscall.Signal `json:"signal,omitempty"`   // send this to the command's process group
	Stop     bool           `json:"stop,omitempty"`     // send SIGTERM
	Disarm   bool           `json:"disarm,omitempty"`   // the unit has ended: exit without doing anything

	Begin  bool            `json:"begin,omitempty"`  // the standby's lease has begun, and lasts until Deadline
	Orphan json.RawMessage `json:"orphan,omitempty"` // with Begin
}

// supervisorReport is a message from the supervisor to podmaster.
type supervisorReport struct {
	PID     int            `json:"pid,omitempty"`     // the work may run: the command's process, or the supervisor's own if it supervises no command
	Err     string         `json:"err,omitempty"`     // why the supervisor could not start the work
	Ended   bool           `json:"ended,omitempty"`   // the work is dead
	Code    int            `json:"code,omitempty"`    // the command's exit status; -1: a signal
	Signal  syscall.Signal `json:"signal,omitempty"`  // the signal that ended it
	Expired bool           `json:"expired,omitempty"` // the supervisor ended it at the deadline

	Suspended time.Duration `json:"suspended,omitempty"` // the command is suspended because this deadline has passed
}

// SupervisorMain runs a supervisor process. cmd/podmaster calls it at once if it was started with
// SupervisorArg. If podmaster dies, the supervisor calls orphan once the work is dead, with the data from
// ChildConfig.Orphan. orphan may be nil.
func SupervisorMain(orphan func(context.Context, json.RawMessage)) error {
	for fd := supervisorOrdersFD; fd <= parentDeathW; fd++ {
		unix.CloseOnExec(fd)
	}
	return supervisorMain(os.NewFile(supervisorOrdersFD, "orders"), os.NewFile(supervisorReportsFD, "reports"), orphan)
}

// UnitSupervisorMain runs a supervisor in its own systemd unit. There it inherits only the standard file
// descriptors, so it talks to podmaster through them.
func UnitSupervisorMain(orphan func(context.Context, json.RawMessage)) error {
	return supervisorMain(os.Stdin, os.Stdout, orphan)
}

func supervisorMain(orders, reports *os.File, orphan func(context.Context, json.RawMessage)) error {
	if err := process.BecomeSubreaper(); err != nil {
		return err
	}
	// Catch these signals instead of ignoring them, because the command would inherit that.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	s := &supervisor{clock: lease.Boottime{}, reports: json.NewEncoder(reports), orphan: orphan}
	return s.run(json.NewDecoder(orders))
}

// supervisor kills the work at the deadline, or when podmaster dies.
type supervisor struct {
	clock   lease.Clock
	reports *json.Encoder
	orphan  func(context.Context, json.RawMessage)

	job     supervisorJob
	work    killable
	command *runningCommand // the work, if it is a command; otherwise nil
}

// killable is the work that a supervisor supervises: a runningCommand (supervisor_command.go), a
// supervisedFile or a supervisedUnit.
type killable interface {
	// kill ends the work, and returns nil once it is dead.
	kill() error
}

// killTimeout is how long to wait until the work is dead. It takes that long only if the kernel
// holds a process.
const killTimeout = time.Minute

func (s *supervisor) run(orders *json.Decoder) error {
	if err := orders.Decode(&s.job); err != nil {
		return err // podmaster has died before anything began
	}
	pid, err := s.begin()
	if err != nil {
		return errors.Join(err, s.reports.Encode(supervisorReport{Err: err.Error()}))
	}
	if err := s.reports.Encode(supervisorReport{PID: pid}); err != nil {
		return errors.Join(err, s.orphaned())
	}
	incoming := make(chan supervisorOrder)
	go func() {
		defer close(incoming)
		for {
			var o supervisorOrder
			if err := orders.Decode(&o); err != nil {
				return
			}
			incoming <- o
		}
	}()
	var done <-chan struct{}
	if s.command != nil {
		done = s.command.Done()
	}
	deadline, reported := s.job.Deadline, time.Duration(0)
	var fired <-chan struct{}
	stopTimer := func() {}
	if s.command == nil || !s.job.Command.Standby {
		fired, stopTimer = s.clock.At(deadline)
	}
	for {
		select {
		case o, ok := <-incoming:
			switch {
			case !ok:
				return s.orphaned()
			case o.Disarm:
				return nil
			}
			if o.Deadline > deadline {
				deadline = o.Deadline
				stopTimer()
				fired, stopTimer = s.clock.At(deadline)
				if s.command != nil {
					s.command.extend(s.clock, deadline)
				}
			}
			if o.Begin {
				s.job.Orphan = o.Orphan
				if !s.command.begin(s.clock, deadline) {
					return s.end(true)
				}
			}
			if s.command != nil && !s.command.sendSignals(o) {
				return s.end(false)
			}
		case <-fired:
			if s.command == nil || !s.command.suspend() {
				return s.end(true)
			}
		case <-done:
			return s.end(false)
		}
		if s.command == nil || s.command.resume == nil {
			continue
		}
		if deadline != reported {
			if err := s.reports.Encode(supervisorReport{Suspended: deadline}); err != nil {
				return errors.Join(err, s.orphaned())
			}
			reported = deadline
		}
		// Each order shows that podmaster does not hang, and starts this time again. The kill timer
		// follows, in case somebody freezes the supervisor and then continues all processes.
		until := s.clock.Now() + s.job.Command.Suspend
		stopTimer()
		fired, stopTimer = s.clock.At(until)
		s.command.moveKillTimer(until)
	}
}

// begin starts the work, or allows it to start, unless the deadline has passed.
func (s *supervisor) begin() (pid int, err error) {
	switch j := s.job; {
	case j.Command != nil:
		if s.command, err = j.Command.start(s.clock, j.Deadline); err != nil {
			return 0, err
		}
		s.work = s.command
		return s.command.PID(), nil
	case j.Unit != nil:
		s.work = j.Unit
		return os.Getpid(), j.Unit.permit(s.clock, j.Deadline)
	default:
		s.work = j.File
		return os.Getpid(), nil
	}
}

// end kills what is left of the work, and reports how the command ended.
func (s *supervisor) end(expired bool) error {
	if err := s.work.kill(); err != nil {
		return fmt.Errorf("guard: %w", err) // without a report of the end podmaster does not release the lock
	}
	r := supervisorReport{Ended: true, Expired: expired}
	if s.command != nil {
		e := s.command.Wait()
		r.Code, r.Signal = e.Code, e.Signal
	}
	return s.reports.Encode(r)
}

// orphaned kills the work after podmaster has died, and calls orphan.
func (s *supervisor) orphaned() error {
	if err := s.work.kill(); err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	if s.orphan != nil && s.job.Orphan != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		s.orphan(ctx, s.job.Orphan)
	}
	return nil
}

// supervisedFile is the path of a file that exists while the lock is held: a manifest, whose pod
// kubelet runs.
type supervisedFile string

func (f supervisedFile) kill() error {
	return ondisk.Remove(string(f))
}

// supervisedUnit is a systemd unit that may run while the lock is held.
type supervisedUnit struct {
	Target systemd.Target `json:"target"`
	Env    []string       `json:"env"` // the unit's environment
}

// permit allows the unit to start, unless the deadline has passed. The supervisor does this, and not
// podmaster: if podmaster is frozen before it starts the unit, the supervisor has withdrawn the permit
// by the time podmaster continues.
func (u supervisedUnit) permit(clock lease.Clock, deadline time.Duration) error {
	if clock.Now() >= deadline {
		return errors.New("the lease had ended before the unit could start")
	}
	return u.Target.Permit(u.Env)
}

func (u supervisedUnit) kill() error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	return systemd.End(ctx, u.Target, unitStopTimeout)
}
