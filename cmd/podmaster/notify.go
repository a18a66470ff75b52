package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// notifySocket returns a function like daemon.SdNotify, for the supervisor at address. That one
// makes a new socket for each message, which costs an idle podmaster more than the message. Calls
// must not overlap.
func notifySocket(address string) func(state string) error {
	fd := -1 // not connected, because a supervisor that starts again may have a new socket
	return func(state string) (err error) {
		if fd < 0 {
			if fd, err = unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err != nil {
				return os.NewSyscallError("socket", err)
			}
		}
		return os.NewSyscallError("sendto", unix.Sendto(fd, []byte(state), 0, &unix.SockaddrUnix{Name: address}))
	}
}
