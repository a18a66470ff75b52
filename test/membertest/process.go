package membertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const memberProcessEnv = "HACTL_ETCDCLUSTER_MEMBER"

// memberMain runs a member in the test binary, like hactl etcd run, if RunProcess has
// started it.
func memberMain() {
	text, ok := os.LookupEnv(memberProcessEnv)
	if !ok {
		return
	}
	signal.Ignore(syscall.SIGXFSZ)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	log, err := logging.New(os.Stderr, logging.Config{})
	var m Runner
	if err == nil {
		cfg := etcdconf.Config{}
		err = json.Unmarshal([]byte(text), &cfg)
		cfg.Logger = log
		cfg.Notify = func(s string) { log.Info("notify", "state", s) }
		if err == nil {
			m, err = newMember(cfg)
		}
	}
	if err == nil {
		err = m.Run(ctx)
	}
	exitcode.Print(os.Stderr, "member", err)
	os.Exit(exitcode.Of(err))
}

// Process is a member in a process of its own.
type Process struct {
	tb   testing.TB
	Cmd  *exec.Cmd
	out  testwait.Log // not a file, because a test with a full disk would lose it
	Done chan struct{}
}

// StartProcess writes the intent to create a cluster of peers (nil: m alone), and starts a process for m.
func StartProcess(tb testing.TB, m *Master, peers []*Master) *Process {
	tb.Helper()
	if peers == nil {
		peers = []*Master{m}
	}
	m.WriteIntent(peers)
	return RunProcess(tb, m)
}

// RunProcess starts a process for a member that has its intent.
func RunProcess(tb testing.TB, m *Master) *Process {
	tb.Helper()
	text, err := json.Marshal(struct {
		Name, Cluster, DataDir, StateDir, ClientURL, LocalAddress, PeerURL string
		Heartbeat, Election                                                time.Duration
		Disabled                                                           []config.Addition
	}{
		m.Cfg.Name, m.Cfg.Cluster, m.Cfg.DataDir, m.Cfg.StateDir, m.Cfg.ClientURL, m.Cfg.LocalAddress, m.Cfg.PeerURL,
		m.Cfg.Heartbeat, m.Cfg.Election, m.Cfg.Disabled,
	})
	must.Do(tb, err)
	exe, err := os.Executable()
	must.Do(tb, err)
	p := &Process{tb: tb, Done: make(chan struct{})}
	p.Cmd = exec.Command(exe)
	if nice := os.Getenv("HACTL_NICE"); nice != "" {
		p.Cmd = exec.Command("nice", "-n", nice, exe)
	}
	p.Cmd.Env = append(os.Environ(), memberProcessEnv+"="+string(text))
	p.Cmd.Stdout, p.Cmd.Stderr = &p.out, &p.out
	must.Do(tb, p.Cmd.Start())
	go func() {
		defer close(p.Done)
		_ = p.Cmd.Wait()
	}()
	tb.Cleanup(func() {
		_ = p.Cmd.Process.Kill()
		<-p.Done
	})
	return p
}

// PID returns the process ID.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// Wait waits until the process has ended, and returns its exit code.
func (p *Process) Wait() int {
	p.tb.Helper()
	select {
	case <-p.Done:
		return p.Cmd.ProcessState.ExitCode()
	case <-time.After(Patience):
		p.tb.Fatalf("the process does not end; its log:\n%s", p.Log())
		return 0
	}
}

// Log returns what the process has printed.
func (p *Process) Log() string { return p.out.String() }

// LimitFileSize limits the size of the files that a process writes, like a full disk.
func LimitFileSize(pid int, limit syscall.Rlimit) error {
	_, _, errno := syscall.RawSyscall6(syscall.SYS_PRLIMIT64, uintptr(pid), uintptr(syscall.RLIMIT_FSIZE), uintptr(unsafe.Pointer(&limit)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("prlimit: %w", errors.New(errno.Error()))
	}
	return nil
}
