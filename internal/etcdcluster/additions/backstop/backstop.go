// Package backstop lets two programs listen at the same address. The second one gets new
// connections only while the first does not listen.
//
// The kernel decides that for each connection, so none is refused when the first program dies, and
// the second one need not notice anything: it listens on all addresses, and Linux prefers a socket
// that is bound to the connection's own address. (The kernel's tests have this rule:
// tools/testing/selftests/net/reuseport_addr_any.c.) Both sockets must belong to the same user,
// so a first program that has CAP_CHOWN gives its socket to root.
package backstop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
)

// Listen listens at a loopback address as the first program. When the process is killed, the
// listener is the first of its sockets that ends, so clients that reconnect immediately reach the
// second program.
func Listen(address string) (net.Listener, error) {
	l, err := bind(address)
	if err != nil {
		return nil, err
	}
	if err := localnet.Control(l.file, func(fd int) error { return unix.Listen(fd, queue) }); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", address, errors.Join(err, l.Close()))
	}
	return l, nil
}

// Free returns an error if Listen cannot use the address, for example because a program that knows
// nothing of this package listens there.
func Free(address string) error {
	l, err := bind(address)
	if err != nil {
		return err
	}
	return l.Close()
}

// bind returns a listener that does not listen yet.
func bind(address string) (*listener, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if !to.Addr().Is4() {
		return nil, fmt.Errorf("%s: want an IPv4 address", address)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|linux.SOCK_NONBLOCK|linux.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	_ = unix.Fchown(fd, 0, -1) // without the capability, both programs have this user
	f, err := EndFirst(os.NewFile(uintptr(fd), "tcp "+address))
	if err != nil {
		return nil, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	err = localnet.Control(f, func(fd int) error {
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
			unix.Bind(fd, &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}),
		)
	})
	if err != nil {
		return nil, fmt.Errorf("bind %s: %w", address, errors.Join(err, f.Close()))
	}
	return &listener{file: f, raw: raw, address: net.TCPAddrFromAddrPort(to)}, nil
}

// queue is how many connections may wait to be accepted. The kernel has a limit, too.
const queue = 4096

// listener replaces net.TCPListener, whose file descriptor cannot be chosen. EndFirst explains why the descriptor matters.
type listener struct {
	file    *os.File
	raw     syscall.RawConn
	address net.Addr
}

func (l *listener) Addr() net.Addr { return l.address }
func (l *listener) Close() error   { return l.file.Close() }

func (l *listener) Accept() (net.Conn, error) {
	for {
		var fd int
		var err error
		if rerr := l.raw.Read(func(listening uintptr) bool {
			fd, _, err = linux.Accept4(int(listening), linux.SOCK_NONBLOCK|linux.SOCK_CLOEXEC)
			return !errors.Is(err, unix.EAGAIN)
		}); rerr != nil {
			return nil, rerr
		}
		if errors.Is(err, unix.EINTR) || errors.Is(err, unix.ECONNABORTED) {
			continue
		}
		if err != nil {
			// A server tries again after an error that passes, such as too many open files.
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.address, Err: os.NewSyscallError("accept4", err)}
		}
		f := os.NewFile(uintptr(fd), "tcp")
		c, err := net.FileConn(f)
		_ = f.Close()
		return c, err
	}
}

// EndFirst replaces f, which it closes, with one that ends before the files that the process
// opened earlier if the process is killed. The kernel ends files from the highest number to the
// lowest: exit_files puts each on a list (task_work_add), whose last entry is handled first.
func EndFirst(f *os.File) (*os.File, error) {
	defer f.Close()
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return nil, os.NewSyscallError("getrlimit", err)
	}
	from := int(min(limit.Cur, maxFiles)) - spare
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, from)
	for ; errors.Is(err, unix.EMFILE) && from >= spare; from -= spare { // all numbers from there on are taken
		fd, err = unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, from-spare)
	}
	if err != nil {
		return nil, os.NewSyscallError("fcntl", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(os.NewSyscallError("fcntl", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

const (
	maxFiles = 1 << 16 // a process with more open files may lose a connection when it is killed
	spare    = 16      // how many of the highest numbers EndFirst tries at a time
)

// ListenBehind listens as the second program, at a loopback address. Connections to other addresses
// do not reach it.
func ListenBehind(ctx context.Context, address string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	var l net.ListenConfig
	l.SetMultipathTCP(false)
	l.Control = localnet.BeforeBind(func(fd int) error {
		err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
		if derr := linux.BindToDevice(fd, "lo"); !errors.Is(derr, unix.EPERM) { // before Linux 5.7, only root may do this
			return errors.Join(err, derr)
		}
		return err
	})
	ln, err := l.Listen(ctx, "tcp4", net.JoinHostPort("0.0.0.0", port))
	if err != nil {
		return nil, err
	}
	return behind{ln, address}, nil
}

// behind hangs up on clients that connected to another address of this machine, where the first
// program never listens.
type behind struct {
	net.Listener
	address string
}

func (l behind) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || c.LocalAddr().String() == l.address {
			return c, err
		}
		_ = c.Close()
	}
}
