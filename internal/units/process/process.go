package process

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// MarkEnv is the environment variable that identifies descendants that have left their process
// group and lost their parents.
const MarkEnv = "HACTL_PROCESS_MARK"

// Config says what to start, and how.
type Config struct {
	Path string   // program; without a slash it is looked up in PATH
	Args []string // arguments after the program's name
	Env  []string // KEY=value; nil: the caller's environment
	Dir  string   // working directory; empty: the caller's

	Stdin, Stdout, Stderr *os.File   // nil: /dev/null
	ExtraFiles            []*os.File // the child's descriptors 3, 4, …

	// DeathSignal is sent to the process if the caller dies for any reason. Default SIGKILL.
	DeathSignal syscall.Signal
	// Foreground puts the new group in the foreground of the terminal at Stdin. Otherwise the
	// process leads a group in the background.
	Foreground bool
	// TimerSlack is how late timers of the process and its descendants may fire. 0: like those
	// of the caller.
	TimerSlack time.Duration
	// KeepGroup leaves the rest of the group alive when the leader has ended. By default it
	// gets SIGKILL, like the control group of a systemd unit.
	KeepGroup bool
	// Companion marks a process that belongs to the caller and not to its work. KillDescendants
	// and ReapOrphans ignore it and its descendants.
	Companion bool
}

// Process is a process that was started, and its group.
type Process struct {
	pid       int
	mark      string
	keepGroup bool
	companion bool
	done      chan struct{}

	mu     sync.Mutex // held while signalling, so that the process is not reaped meanwhile
	reaped bool
	state  *os.ProcessState // valid once done is closed
	err    error            // valid once done is closed
}

// Start starts the process. If the program cannot be run at all, the error wraps
// exec.ErrNotFound or a *fs.PathError.
func Start(cfg Config) (_ *Process, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("start %q: %w", cfg.Path, err)
		}
	}()
	path, err := lookPath(cfg.Path, cfg.Dir)
	if err != nil {
		return nil, err
	}
	sys := &syscall.SysProcAttr{Setpgid: !cfg.Foreground}
	linux.SetDeathSignal(sys, cmp.Or(cfg.DeathSignal, syscall.SIGKILL))
	if cfg.Foreground {
		if cfg.Stdin == nil {
			return nil, errors.New("foreground needs a terminal as stdin")
		}
		sys.Foreground, sys.Ctty = true, int(cfg.Stdin.Fd())
	}
	files := []*os.File{cfg.Stdin, cfg.Stdout, cfg.Stderr}
	if slices.Contains(files, nil) {
		null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		defer null.Close()
		for i, f := range files {
			files[i] = cmp.Or(f, null)
		}
	}
	p := &Process{mark: rand.Text(), keepGroup: cfg.KeepGroup, companion: cfg.Companion, done: make(chan struct{})}
	attr := &os.ProcAttr{Dir: cfg.Dir, Env: markedEnv(cfg.Env, p.mark), Files: append(files, cfg.ExtraFiles...), Sys: sys}
	started := make(chan error)
	go p.run(path, append([]string{cfg.Path}, cfg.Args...), attr, cfg.TimerSlack, started)
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// markedEnv returns env, or the caller's environment if that is nil, with mark as its only MarkEnv.
func markedEnv(env []string, mark string) []string {
	if env == nil {
		env = os.Environ()
	}
	env = slices.DeleteFunc(slices.Clone(env), func(kv string) bool { return strings.HasPrefix(kv, MarkEnv+"=") })
	return append(env, MarkEnv+"="+mark)
}

// lookPath finds the program in PATH, or relative to dir, as the child would.
func lookPath(path, dir string) (string, error) {
	if path == "" {
		return "", errors.New("no program given")
	}
	if strings.Contains(path, "/") && !filepath.IsAbs(path) && dir != "" {
		return exec.LookPath(filepath.Join(dir, path))
	}
	return exec.LookPath(path)
}

// run forks, waits and reaps, all on one thread. See the package's doc.
func (p *Process) run(path string, argv []string, attr *os.ProcAttr, slack time.Duration, started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if slack > 0 { // the child inherits it from this thread
		_ = linux.Prctl(linux.PR_SET_TIMERSLACK, uintptr(slack.Nanoseconds()), 0, 0, 0)
	}
	proc, err := os.StartProcess(path, argv, attr)
	if slack > 0 {
		_ = linux.Prctl(linux.PR_SET_TIMERSLACK, 0, 0, 0, 0) // restore this thread's own
	}
	if err != nil {
		started <- err
		return
	}
	p.pid = proc.Pid
	if p.companion {
		companions.Store(p.pid, true)
		defer companions.Delete(p.pid)
	}
	started <- nil

	waitExit(p.pid)
	p.mu.Lock()
	if !p.keepGroup {
		_ = unix.Kill(-p.pid, unix.SIGKILL)
	}
	p.state, p.err = proc.Wait()
	p.reaped = true
	p.mu.Unlock()
	close(p.done)
}

// waitExit waits until the child pid has ended, without reaping it.
func waitExit(pid int) {
	for {
		var info linux.Siginfo
		err := linux.Waitid(linux.P_PID, pid, &info, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// PID returns the process's ID, which is also that of its group.
func (p *Process) PID() int { return p.pid }

// Done is closed after the process has ended, the rest of its group was sent SIGKILL (unless
// Config.KeepGroup is set), and the process was reaped.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exit describes how a process ended.
type Exit struct {
	Code   int            // exit status; -1 if a signal ended it
	Signal syscall.Signal // the signal that ended it; 0: none
}

// OK reports whether the process ended with status 0.
func (e Exit) OK() bool { return e.Code == 0 && e.Signal == 0 }

// String returns a text such as "exit status 1" or "signal: killed".
func (e Exit) String() string {
	if e.Signal != 0 {
		return "signal: " + e.Signal.String()
	}
	return fmt.Sprintf("exit status %d", e.Code)
}

// ShellCode returns the status that a shell reports: 128+n for signal n.
func (e Exit) ShellCode() int {
	if e.Signal != 0 {
		return 128 + int(e.Signal)
	}
	return e.Code
}

// Wait waits for Done and returns how the process ended.
func (p *Process) Wait() Exit {
	<-p.done
	return p.Exit()
}

// Exit returns how the process ended. While it runs, Code is -1.
func (p *Process) Exit() Exit {
	select {
	case <-p.done:
	default:
		return Exit{Code: -1}
	}
	if p.err != nil || p.state == nil {
		return Exit{Code: -1}
	}
	e := Exit{Code: p.state.ExitCode()}
	if ws, ok := p.state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		e.Signal = ws.Signal()
	}
	return e
}

// Err returns nil while the process runs, and if it ended with status 0. Otherwise it returns
// how the process ended.
func (p *Process) Err() error {
	select {
	case <-p.done:
	default:
		return nil
	}
	if p.err != nil {
		return fmt.Errorf("wait for pid %d: %w", p.pid, p.err)
	}
	if e := p.Exit(); !e.OK() {
		return &ExitError{Exit: e}
	}
	return nil
}

// ExitError is the error for a process that did not end with status 0.
type ExitError struct{ Exit Exit }

func (e *ExitError) Error() string { return e.Exit.String() }
