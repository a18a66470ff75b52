package singleton

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// The defaults of ChildConfig.
const (
	DefaultStopGrace    = 10 * time.Second
	DefaultCrashBudget  = 5
	DefaultCrashWindow  = time.Minute
	DefaultRestartPause = 50 * time.Millisecond
)

// ChildConfig is a command that runs while the lock is held.
type ChildConfig struct {
	Command []string // program and arguments
	Env     []string // KEY=value added to podmaster's own environment
	Stdin   *os.File // nil: /dev/null; stdout and stderr are those of podmaster

	Key, Holder string // for the command's environment
	// StopTime is that of the lease. When the lease is lost, the command gets SIGTERM at once,
	// and SIGKILL after a quarter of StopTime; the supervisor kills after half of it.
	StopTime time.Duration
	// Suspend makes the supervisor suspend the command (SIGSTOP) when no renewal was answered in
	// time, instead of killing it. The command continues after the next renewal. If podmaster
	// hangs, the supervisor kills the command after Suspend. Set lease.Config.Suspends, too.
	// Default 0: the command is killed.
	Suspend time.Duration
	// StopGrace is the time between SIGTERM and SIGKILL if the lease is not lost, because
	// renewals go on meanwhile. Default 10s.
	StopGrace time.Duration
	// OneShot ends the lease when the command exits, whatever its status.
	OneShot bool
	// CrashBudget is how often the command is restarted within CrashWindow. When it ends once
	// more, the lock is handed over. Defaults 5 and 1m.
	CrashBudget     int
	CrashWindow     time.Duration
	Health          *Health          // nil: the command counts as healthy while it runs
	OverloadHistory *OverloadHistory // may be nil

	// Supervisor is a command line that calls SupervisorMain. Default: this binary with the argument
	// SupervisorArg.
	Supervisor []string
	// Orphan returns the data that the supervisor passes to SupervisorMain's orphan if podmaster dies.
	Orphan func(token int64) json.RawMessage

	Logger *slog.Logger
	Events Events
}

// SupervisorArg is the argument that makes cmd/podmaster a supervisor.
// It keeps the older word "guard", which users know from process lists.
const SupervisorArg = "__guard"

// UnitSupervisorArg is the argument that makes cmd/podmaster the supervisor of a unit.
const UnitSupervisorArg = "__guard-unit"

func defaultSupervisor() []string { return []string{"/proc/self/exe", SupervisorArg} }

// Events are called when something happens to the work. Every field may be nil.
type Events struct {
	Started func(pid int)
	Ended   func(how string)
	Health  func(err error)
	// Failed gets the status with which the work has exited on its own, unless that is 0 or it runs only once.
	Failed func(code int)
	// Suspended gets true when the command is suspended, and false before it may continue.
	Suspended func(bool)
}

// Child runs a command under a supervisor. Its method Lead is for lease.Elector.Run.
type Child struct {
	cfg       ChildConfig
	suspended atomic.Bool // the command is suspended

	mu      sync.Mutex
	running *supervised // nil: the command does not run
}

// NewChild returns an error if the command cannot be found.
func NewChild(cfg ChildConfig) (*Child, error) {
	if len(cfg.Command) == 0 || cfg.Command[0] == "" {
		return nil, errors.New("no command")
	}
	if _, err := exec.LookPath(cfg.Command[0]); err != nil {
		return nil, fmt.Errorf("command: %w", err)
	}
	cfg.StopGrace = cmp.Or(cfg.StopGrace, DefaultStopGrace)
	cfg.StopTime = cmp.Or(cfg.StopTime, lease.DefaultStopTime)
	cfg.CrashBudget = cmp.Or(cfg.CrashBudget, DefaultCrashBudget)
	cfg.CrashWindow = cmp.Or(cfg.CrashWindow, DefaultCrashWindow)
	if cfg.Supervisor == nil {
		cfg.Supervisor = defaultSupervisor()
	}
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	return &Child{cfg: cfg}, nil
}

// Signal sends a signal to the command's process group, if it runs.
func (c *Child) Signal(sig syscall.Signal) {
	c.mu.Lock()
	s := c.running
	c.mu.Unlock()
	if s != nil {
		_ = s.send(supervisorOrder{Signal: sig})
	}
}

// PID is the command's process ID; 0 if it does not run.
func (c *Child) PID() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running == nil {
		return 0
	}
	return c.running.pid
}

// Lead runs the command for one lease: see lease.Elector.Run.
func (c *Child) Lead(ctx context.Context, term *lease.Term) error {
	return c.policy().lead(ctx, term, "the command", c.runOnce)
}

func (c *Child) policy() policy {
	return policy{
		oneShot: c.cfg.OneShot, budget: c.cfg.CrashBudget, window: c.cfg.CrashWindow,
		margin: c.margin(), log: c.cfg.Logger, failed: c.cfg.Events.Failed,
	}
}

// margin is how long before the lease's deadline the supervisor acts.
func (c *Child) margin() time.Duration {
	if c.cfg.Suspend > 0 {
		return c.cfg.StopTime // half of that is left to kill a command that cannot be suspended
	}
	return c.cfg.StopTime / 2
}

// runOnce runs the command until it ends. It returns when the command and all its descendants are
// dead, or lease.ErrUnconfirmed if that is not certain.
func (c *Child) runOnce(ctx context.Context, term *lease.Term) (runResult, error) {
	deadline, _ := term.Deadline()
	command := c.command()
	command.Env = append(command.Env, "PODMASTER_TOKEN="+strconv.FormatInt(term.Token(), 10))
	job := supervisorJob{Command: &command, Deadline: deadline - c.margin(), Orphan: c.orphan(term)}
	if command.Foreground {
		defer func() {
			if err := takeTerminal(c.cfg.Stdin); err != nil {
				c.cfg.Logger.Warn("the terminal cannot be taken back", "err", err)
			}
		}()
	}
	s, err := startSupervised(ctx, c.cfg.Supervisor, job, c.cfg.Stdin)
	if err != nil {
		return notStarted(err)
	}
	end, err := c.supervise(ctx, term, s, c.cfg.Health)
	interrupted := end.Signal == syscall.SIGINT || end.Signal == syscall.SIGQUIT
	if err == nil && command.Foreground && end.why == "" && interrupted {
		// The signal came from the terminal, where the command is in the foreground. The user
		// meant podmaster, too.
		return end, &ExitError{Exit: end.Exit}
	}
	return end, err
}

func (c *Child) orphan(term *lease.Term) json.RawMessage {
	if c.cfg.Orphan == nil {
		return nil
	}
	return c.cfg.Orphan(term.Token())
}

// notStarted is runOnce's result for an error of the start.
func notStarted(err error) (runResult, error) {
	if errors.Is(err, lease.ErrUnconfirmed) {
		return runResult{}, err
	}
	return noStatus("not started: " + err.Error()), nil
}

// supervise passes the lease's deadlines on to a command that has started, and probes the command until its end.
func (c *Child) supervise(ctx context.Context, term *lease.Term, s *supervised, health *Health) (runResult, error) {
	c.setRunning(s)
	defer c.setRunning(nil)
	c.cfg.Logger.Info("the command runs", "pid", s.pid, "token", term.Token())
	call(c.cfg.Events.Started, s.pid)

	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	followed := make(chan struct{})
	defer func() { cancel(); <-followed }()
	go func() {
		defer close(followed)
		s.follow(runCtx, term, c.margin(), c.setSuspended)
	}()
	sick := make(chan error, 1)
	if health != nil {
		go health.watch(runCtx, sick, c.cfg.Events.Health, c.suspended.Load)
	}
	c.cfg.OverloadHistory.started()
	end, err := c.await(ctx, term, s, sick)
	c.cfg.OverloadHistory.ended(end.why != "" && !end.stopped)
	call(c.cfg.Events.Ended, end.String())
	return end, err
}

// setSuspended is called with true when the command is suspended, and with false before it may
// continue.
func (c *Child) setSuspended(yes bool) {
	c.suspended.Store(yes)
	if yes {
		c.cfg.Logger.Warn("no renewal was answered in time: the command is suspended until the next one")
	} else {
		c.cfg.Logger.Info("the command is no longer suspended")
	}
	call(c.cfg.Events.Suspended, yes)
}

func call[T any](f func(T), v T) {
	if f != nil {
		f(v)
	}
}

func (c *Child) setRunning(s *supervised) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = s
}

// command returns the command with its environment, without the variables that are meant for
// podmaster alone, such as those of the notify socket and the watchdog.
func (c *Child) command() supervisedCommand {
	var env []string
	for _, kv := range os.Environ() {
		switch name, _, _ := strings.Cut(kv, "="); name {
		case "NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_PID", "LISTEN_FDNAMES",
			"PODMASTER_TOKEN", "PODMASTER_KEY", "PODMASTER_HOLDER":
		default:
			env = append(env, kv)
		}
	}
	env = append(env, c.cfg.Env...)
	env = append(env, "PODMASTER_KEY="+c.cfg.Key, "PODMASTER_HOLDER="+c.cfg.Holder)
	return supervisedCommand{
		Path: c.cfg.Command[0], Args: c.cfg.Command[1:], Env: env, Foreground: foreground(c.cfg.Stdin),
		Slack: c.margin() - c.cfg.StopTime/16, Suspend: c.cfg.Suspend,
	}
}

// await waits until the command has ended, and stops it if it is unhealthy or ctx ends.
func (c *Child) await(ctx context.Context, term *lease.Term, s *supervised, sick <-chan error) (runResult, error) {
	why, stopped, grace, lost := "", false, c.cfg.StopGrace, term.Lost()
	select {
	case r, ok := <-s.ended:
		return c.ended(s, r, ok)
	case err := <-sick:
		why = "unhealthy: " + err.Error()
	case <-ctx.Done():
		why, stopped = "stopped", !errors.Is(context.Cause(ctx), lease.ErrLost)
		if !stopped {
			// The command gets a quarter of StopTime to react to SIGTERM. lost is closed already,
			// and would cut that short.
			why, grace, lost = "lease lost", c.cfg.StopTime/4, nil
		}
	}
	_ = s.send(supervisorOrder{Stop: true})
	select {
	case r, ok := <-s.ended:
		end, err := c.ended(s, r, ok)
		end.why, end.stopped = why, stopped
		return end, err
	case <-time.After(grace):
	case <-lost:
	}
	end := runResult{Exit: process.Exit{Code: -1, Signal: syscall.SIGKILL}, why: why + ", killed", stopped: stopped}
	return end, s.kill()
}

// ended cleans up after the supervisor has reported the command's end. If ok is false, the supervisor was
// killed and reported nothing.
func (c *Child) ended(s *supervised, r supervisorReport, ok bool) (runResult, error) {
	if !ok { // the command died with the supervisor, and its descendants are ours now
		return noStatus("the supervisor was killed"), s.kill()
	}
	if err := s.finish(c.cfg.StopTime); err != nil {
		return runResult{}, err
	}
	end := runResult{Exit: process.Exit{Code: r.Code, Signal: r.Signal}}
	if r.Expired {
		end.why = "killed at the lease's deadline"
	}
	return end, nil
}
