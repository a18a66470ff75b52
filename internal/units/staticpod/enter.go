package staticpod

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// askEvery is how often an entry looks for a wrapper.
const askEvery = 100 * time.Millisecond

// Enter is a container's first program. args are the wrapper's directory, the ticket and the command.
// It waits until a wrapper admits it, and then becomes that command. It only returns with an error.
func Enter(args []string) error { return enter(os.Getpid(), args) }

func enter(pid int, args []string) error {
	if pid == 1 { // it would ignore the pipe's SIGKILL
		return errors.New("the program could not be fenced: its pod needs shareProcessNamespace")
	}
	if len(args) < 3 {
		return errors.New("want DIRECTORY TICKET /PROGRAM [ARGUMENT...]")
	}
	for asked := 0; ; asked++ {
		if c, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: filepath.Join(args[0], entrySocket)}); err == nil {
			if env, pipe, err := ask(c, args[1:]); err == nil {
				err = execProgram(c, pipe, args[2:], env)
				_, _ = c.Write([]byte(err.Error()))
				return err
			}
			_ = c.Close()
		}
		if asked == 10 {
			fmt.Fprintln(os.Stderr, "waiting: hactl does not want this container's program to run; see hactl status")
		}
		time.Sleep(askEvery)
	}
}

// ask returns what a wrapper gives to the entry that it admits.
func ask(c *net.UnixConn, request []string) (env []string, pipe int, err error) {
	text, _ := json.Marshal(request) // strings cannot fail
	if _, err := c.Write(text); err != nil {
		return nil, 0, err
	}
	b, oob := make([]byte, maxMessage), make([]byte, syscall.CmsgSpace(4))
	n, oobn, _, _, err := c.ReadMsgUnix(b, oob)
	if err != nil {
		return nil, 0, err
	}
	messages, err := syscall.ParseSocketControlMessage(oob[:oobn])
	if err != nil || len(messages) != 1 {
		return nil, 0, errors.New("refused")
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, 0, err
	}
	err = json.Unmarshal(b[:n], &env)
	return env, fds[0], err
}

// execProgram replaces this process by the program, which keeps the connection and the pipe open.
func execProgram(c *net.UnixConn, pipe int, command, env []string) error {
	f, err := c.File()
	if err != nil {
		return err
	}
	defer f.Close()
	for _, fd := range []uintptr{f.Fd(), uintptr(pipe)} {
		if _, err := unix.FcntlInt(fd, unix.F_SETFD, 0); err != nil {
			return err
		}
	}
	if err := dieWith(pipe); err != nil {
		return err
	}
	syscall.Umask(0o077) // as in a unit
	return fmt.Errorf("%s: %w", command[0], syscall.Exec(command[0], command, env))
}

// dieWith makes the kernel kill this process when the other end of the pipe is closed.
func dieWith(pipe int) error {
	for _, set := range [][2]int{{unix.F_SETOWN, os.Getpid()}, {linux.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC | unix.O_NONBLOCK}} {
		if _, err := unix.FcntlInt(uintptr(pipe), set[0], set[1]); err != nil {
			return fmt.Errorf("parent-death pipe: %w", err)
		}
	}
	if _, err := unix.Read(pipe, make([]byte, 1)); !errors.Is(err, unix.EAGAIN) { // no signal comes for an earlier end
		return errors.New("the wrapper has ended")
	}
	return nil
}
