//go:build linux

package pods

import (
	"fmt"
	"os"
	"slices"

	"github.com/coreos/go-systemd/v22/activation"
	"golang.org/x/sys/unix"
)

// fdStore holds the open files that a process leaves to its successor, by kind.
//
// They wait in the queue of one Unix socket, which systemd keeps in the unit's file descriptor store. The
// successor empties that queue, so systemd never holds a connection open after a process has died.
type fdStore map[string][]*os.File

// The kinds. Other releases read them, too, and close those that they do not know.
const (
	kindNamespace   = "namespace"
	kindRules       = "rules" // the socket that owns the table for the meantime
	kindListeners   = "listeners"
	kindConnections = "connections" // a client's, its server's, and so on
)

// perMessage is within the kernel's SCM_MAX_FD.
const perMessage = 250

// addFD adds a copy of a file descriptor.
func (p fdStore) addFD(kind string, fd uintptr) error {
	dup, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		p[kind] = append(p[kind], os.NewFile(uintptr(dup), kind))
	}
	return err
}

func (p fdStore) close() {
	for _, files := range p {
		for _, f := range files {
			_ = f.Close()
		}
	}
	clear(p)
}

// save gives copies of the files to systemd.
func (p fdStore) save() error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	for kind, files := range p {
		for some := range slices.Chunk(files, perMessage) {
			var fds []int
			for _, f := range some {
				fds = append(fds, int(f.Fd()))
			}
			if err := unix.Sendmsg(pair[0], []byte(kind), unix.UnixRights(fds...), nil, unix.MSG_DONTWAIT); err != nil {
				return fmt.Errorf("queue the %s: %w", kind, err)
			}
		}
	}
	notify("FDSTOREREMOVE=1\nFDNAME=parcel") // the last one, which is empty
	systemd := &unix.SockaddrUnix{Name: os.Getenv("NOTIFY_SOCKET")}
	return unix.Sendmsg(pair[0], []byte("FDSTORE=1\nFDNAME=parcel"), unix.UnixRights(pair[1]), systemd, 0)
}

// loadFDStore returns what the predecessor has deposited. It is empty unless that was restarted.
func loadFDStore() fdStore {
	p := fdStore{}
	kind, control := make([]byte, 64), make([]byte, unix.CmsgSpace(4*perMessage))
	for _, queue := range activation.Files(true) {
		for {
			n, size, _, _, err := unix.Recvmsg(int(queue.Fd()), kind, control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
			if err != nil || n == 0 {
				break
			}
			messages, _ := unix.ParseSocketControlMessage(control[:size]) // the kernel has written them
			for _, m := range messages {
				fds, _ := unix.ParseUnixRights(&m)
				for _, fd := range fds {
					p[string(kind[:n])] = append(p[string(kind[:n])], os.NewFile(uintptr(fd), "inherited"))
				}
			}
		}
		_ = queue.Close()
	}
	return p
}
