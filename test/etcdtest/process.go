package etcdtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// memberEnv has the spec of a member process.
const memberEnv = "HACTL_ETCDTEST_MEMBER"

// Main runs an etcd member if StartProcesses has started this test binary, and otherwise
// returns immediately. Call it first in TestMain.
func Main() {
	text, ok := os.LookupEnv(memberEnv)
	if !ok {
		return
	}
	if err := runMember(text); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func runMember(text string) error {
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	var m embedded
	if err := json.Unmarshal([]byte(text), &m.spec); err != nil {
		return err
	}
	if err := m.start(); err != nil {
		return err
	}
	<-term
	return m.stop()
}

// process is a member in a separate process.
type process struct {
	spec spec

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan struct{} // closed when cmd has ended
}

func (p *process) start() error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	text, err := json.Marshal(p.spec)
	if err != nil {
		return err
	}
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), memberEnv+"="+string(text))
	// If the test binary dies, its members must, too.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	log, err := os.OpenFile(p.spec.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log

	started, done := make(chan error), make(chan struct{})
	go func() {
		defer close(done)
		// The kernel sends Pdeathsig when the *thread* ends that started the process.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("start member %s: %w", p.spec.Name, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cmd, p.done = cmd, done
	return nil
}

func (p *process) running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

func (p *process) signal(sig syscall.Signal, wait bool) error {
	p.mu.Lock()
	cmd, done := p.cmd, p.done
	p.mu.Unlock()
	if cmd == nil {
		return nil
	}
	if err := cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %v to member %s: %w", sig, p.spec.Name, err)
	}
	if wait {
		<-done
	}
	return nil
}

func (p *process) stop() error   { return p.signal(syscall.SIGTERM, true) }
func (p *process) kill() error   { return p.signal(syscall.SIGKILL, true) }
func (p *process) resume() error { return p.signal(syscall.SIGCONT, false) }

// pause returns when every thread has stopped. On a busy machine this may take a while after
// the signal.
func (p *process) pause() error {
	if err := p.signal(syscall.SIGSTOP, false); err != nil {
		return err
	}
	p.mu.Lock()
	tasks := fmt.Sprintf("/proc/%d/task", p.cmd.Process.Pid)
	p.mu.Unlock()
	for began := time.Now(); time.Since(began) < patience; time.Sleep(time.Millisecond) {
		if stopped, err := allStopped(tasks); stopped || err != nil {
			return err
		}
	}
	return fmt.Errorf("member %s does not stop", p.spec.Name)
}

// allStopped reports whether all threads in a process's task directory are in state T.
func allStopped(tasks string) (bool, error) {
	threads, err := os.ReadDir(tasks)
	if err != nil {
		return false, err
	}
	for _, t := range threads {
		stat, err := os.ReadFile(filepath.Join(tasks, t.Name(), "stat"))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue // the thread has ended
		}
		if err != nil {
			return false, err
		}
		// The state follows the name, which is in brackets and may itself contain some.
		if end := bytes.LastIndexByte(stat, ')'); end < 0 || !bytes.HasPrefix(stat[end:], []byte(") T")) {
			return false, nil
		}
	}
	return true, nil
}
