package standby

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// Arg is the argument that makes cmd/podmaster call Main with the arguments after it.
const Arg = "__standby"

// hangLimit is how long the proxy may hang before the kernel kills it. The scheduler's health does not
// show that it has lost its way to the API. A scheduler that hangs fails three probes in the same time.
const hangLimit = 6 * time.Second

// Main runs command, a kube-scheduler, behind the proxy, and ends as it ends. The proxy opens when a byte
// can be read from begin.
func Main(command []string, begin io.Reader) error {
	s, err := parse(command)
	if err != nil {
		return err
	}
	killTimer, err := process.NewKillTimer()
	if err != nil {
		return err
	}
	l, kubeconfig, err := listen()
	if err != nil {
		return fmt.Errorf("open the proxy's port: %w", err)
	}
	text, err := kubeconfig.Marshal()
	if err != nil {
		return err
	}
	runtime.LockOSThread() // the parent-death signal is sent when the thread ends
	cmd, err := s.start(text)
	if err != nil {
		return err
	}
	// These go to the whole process group, and the scheduler needs the proxy while it stops.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	logger := log.New(os.Stderr, "podmaster "+Arg+": ", 0)
	api := &upstream{kubeconfig: s.kubeconfig}
	server := &http.Server{
		Handler:  proxy{begun: await(begin), api: forward(api, logger), caches: &caches{api: api, log: logger}},
		ErrorLog: logger, ReadHeaderTimeout: time.Minute, IdleTimeout: 5 * time.Minute, // longer than client-go's
	}
	ended := make(chan error, 2)
	go func() { ended <- server.Serve(l) }()
	go func() { ended <- cmd.Wait() }()
	for tick := time.Tick(time.Second); ; {
		if err := killTimer.Set(lease.Boottime{}.Now() + hangLimit); err != nil {
			return err
		}
		select {
		case <-tick:
		case err := <-ended:
			return propagateExit(err)
		}
	}
}

// await returns a channel that is closed when a byte has arrived. The end of begin is no such byte: it
// means that the supervisor is dead.
func await(begin io.Reader) <-chan struct{} {
	begun := make(chan struct{})
	go func() {
		if _, err := io.ReadFull(begin, make([]byte, 1)); err == nil {
			close(begun)
		}
	}()
	return begun
}

// start starts the scheduler in our process group, with kubeconfig in place of its own.
func (s *scheduler) start(kubeconfig []byte) (*exec.Cmd, error) {
	command, files, err := s.commandFor(kubeconfig)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // an orphan would keep the port from its successor
	for _, content := range files {
		fd, err := unix.MemfdCreate("standby", unix.MFD_CLOEXEC)
		if err != nil {
			return nil, fmt.Errorf("memfd_create: %w", err)
		}
		f := os.NewFile(uintptr(fd), "standby")
		defer f.Close()
		if _, err := f.Write(content); err != nil {
			return nil, err
		}
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	return cmd, cmd.Start()
}

// propagateExit makes this process end as the scheduler has: with its exit status, or by a signal.
func propagateExit(err error) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return err
	}
	if !exit.Exited() {
		_ = unix.Kill(os.Getpid(), unix.SIGKILL)
	}
	return &exitcode.Error{Code: exit.ExitCode(), Err: err}
}
