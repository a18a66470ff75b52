//go:build linux

// Command skewed runs a program whose wall clock is off: `skewed -1h PROGRAM ARG…`.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/hactl/hactl/test/clock"
)

func main() {
	code, err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "skewed:", err)
		code = 125
	}
	os.Exit(code)
}

func run(args []string) (int, error) {
	if len(args) < 2 {
		return 0, errors.New("usage: skewed OFFSET PROGRAM [ARG…]")
	}
	offset, err := time.ParseDuration(args[0])
	if err != nil {
		return 0, err
	}
	runtime.LockOSThread() // only the thread that started tracing may continue it
	cmd := exec.Command(args[1], args[2:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	if err := skew(cmd.Process.Pid, offset); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return 0, err
	}
	err = cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// skew waits for the process to stop at its exec, moves its clock, and lets it go.
func skew(pid int, offset time.Duration) error {
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &status, 0, nil); err != nil {
		return fmt.Errorf("wait for its exec: %w", err)
	}
	if !status.Stopped() {
		return fmt.Errorf("it did not stop at its exec: %v", status)
	}
	if err := new(clock.Clocks).Move(pid, offset); err != nil {
		return err
	}
	return syscall.PtraceDetach(pid)
}
