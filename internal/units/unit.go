package units

import (
	"context"
	"syscall"
	"time"
)

// Unit is a supervised process on a host, with systemd's terms. It is either rendered as a unit
// file (units/systemd) or run by hactl's own supervisor (units/child), which treat it in
// the same way.
type Unit struct {
	Name        string   `json:"name"` // without ".service": "hactl-etcd", "podmaster@kube-scheduler"
	Description string   `json:"description"`
	Exec        []string `json:"exec"`          // absolute path of the program, then its arguments
	Env         []string `json:"env,omitempty"` // KEY=value, in addition to PATH
	// Notify corresponds to systemd's Type=notify: the unit is active only after its process has
	// sent READY=1. Otherwise it is active when its process runs.
	Notify bool `json:"notify,omitempty"`
	// WatchdogSec is how long the process may go without sending WATCHDOG=1 before its whole
	// process group gets SIGKILL. Zero: no watchdog.
	WatchdogSec time.Duration `json:"watchdogSec,omitempty"` //nolint:staticcheck // systemd's own name for it
	// After lists units to wait for before this one starts, until each is active or AfterTimeout
	// (default 20s) has passed.
	After        []string      `json:"after,omitempty"`
	AfterTimeout time.Duration `json:"afterTimeout,omitempty"`
	StartTimeout time.Duration `json:"startTimeout,omitempty"` // to READY=1; default 90s
	StopTimeout  time.Duration `json:"stopTimeout,omitempty"`  // from SIGTERM to SIGKILL; default 90s
	LogFile      string        `json:"logFile,omitempty"`      // stdout and stderr are appended here
}

// TimerSlack is how late the kernel may run the timers of a unit's processes, so that it wakes a
// CPU once for several of them. A Go program that has just woken up checks every 20 µs whether it
// hangs. With this setting it checks every millisecond, which saves a tenth to a fifth of the CPU
// time of an idle master's processes.
const TimerSlack = time.Millisecond

// Values of State.Active, the same as systemd's ActiveState.
const (
	Active       = "active"
	Activating   = "activating"
	Deactivating = "deactivating"
	Inactive     = "inactive"
	Failed       = "failed"
)

// State is what a supervisor knows about a unit.
type State struct {
	Name     string    `json:"name"`
	Active   string    `json:"active"`   // one of the constants above
	Status   string    `json:"status"`   // as reported by the process (sd_notify STATUS=)
	MainPID  int       `json:"mainPID"`  // 0 when none
	Since    time.Time `json:"since"`    // when Active last changed
	Restarts int       `json:"restarts"` // since the supervisor started
	LastExit string    `json:"lastExit"` // why the last process ended or did not start: "exit status 1", "signal: killed", "watchdog"
}

// Manager is the part of a Host that controls installed units.
// Each call returns when the result is known, not when the job is queued.
type Manager interface {
	Units(ctx context.Context) ([]State, error)
	Start(ctx context.Context, unit string) error
	Stop(ctx context.Context, unit string) error
	// Restart stops the unit and starts it. With force it uses SIGKILL, for a process that hangs.
	Restart(ctx context.Context, unit string, force bool) error
	// Signal sends sig to every process of the unit.
	Signal(ctx context.Context, unit string, sig syscall.Signal) error
}
