package singleton

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/units/process"
)

// foreground reports whether our process group is in the foreground of the terminal tty. Then
// somebody typed the command line there, and the work gets the terminal.
func foreground(tty *os.File) bool {
	if tty == nil {
		return false
	}
	group, err := terminalGroup(tty)
	return err == nil && group == syscall.Getpgrp()
}

func terminalGroup(tty *os.File) (group int, err error) {
	err = localnet.Control(tty, func(fd int) (err error) {
		group, err = unix.IoctlGetInt(fd, unix.TIOCGPGRP)
		return err
	})
	return group, err
}

// takeTerminal puts our process group in the terminal's foreground again. The kernel stops a
// background group that does this, unless it blocks SIGTTOU.
func takeTerminal(tty *os.File) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var block, old unix.Sigset_t
	block.Val[0] = 1 << (uint(unix.SIGTTOU) - 1)
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &block, &old); err != nil {
		return fmt.Errorf("terminal: %w", err)
	}
	err := localnet.Control(tty, func(fd int) error { return unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, syscall.Getpgrp()) })
	if err != nil {
		err = fmt.Errorf("terminal: %w", err)
	}
	return errors.Join(err, unix.PthreadSigmask(unix.SIG_SETMASK, &old, nil))
}

// refuseSuspend makes the processes that are started from now on, and their descendants, ignore Ctrl-Z.
// A shell could not continue them, because they are not its jobs, and the lock would be held for nothing.
// undoSuspend alone would miss a descendant that is suspended while the child is not: in vfork, say.
func refuseSuspend() { signal.Ignore(syscall.SIGTSTP) }

// undoSuspend continues the child whenever the terminal has suspended the child anyway, which editors and
// pagers allow. A SIGSTOP is not undone. undoSuspend returns when the child has ended.
func undoSuspend(child *process.Process) {
	for explained := false; ; {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, child.PID(), &info, unix.WSTOPPED, nil)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return
		}
		// The seventh word of siginfo_t is si_status, which package unix does not name.
		switch syscall.Signal((*[8]int32)(unsafe.Pointer(&info))[6]) {
		case syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU:
			_ = child.SignalGroup(syscall.SIGCONT)
			if !explained {
				explained = true
				fmt.Fprintln(os.Stderr, "podmaster: ignoring Ctrl-Z, which would suspend the program while it holds the lock. Ctrl-C ends it.")
			}
		}
	}
}
