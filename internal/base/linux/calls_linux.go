package linux

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Accept4 is unix.Accept4.
func Accept4(fd, flags int) (int, unix.Sockaddr, error) { return unix.Accept4(fd, flags) }

// Adjtimex is unix.Adjtimex.
func Adjtimex(buf *Timex) (int, error) { return unix.Adjtimex(buf) }

// AttachFilter gives a socket a BPF program, which must not be empty.
func AttachFilter(fd int, program []SockFilter) error {
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}

// BindToDevice is unix.BindToDevice.
func BindToDevice(fd int, device string) error { return unix.BindToDevice(fd, device) }

// EpollCreate1 is unix.EpollCreate1.
func EpollCreate1(flags int) (int, error) { return unix.EpollCreate1(flags) }

// EpollCtl is unix.EpollCtl.
func EpollCtl(epfd, op, fd int, event *EpollEvent) error { return unix.EpollCtl(epfd, op, fd, event) }

// EpollWait is unix.EpollWait.
func EpollWait(epfd int, events []EpollEvent, msec int) (int, error) {
	return unix.EpollWait(epfd, events, msec)
}

// Eventfd is unix.Eventfd.
func Eventfd(initial uint, flags int) (int, error) { return unix.Eventfd(initial, flags) }

// Fallocate is unix.Fallocate.
func Fallocate(fd int, mode uint32, off, n int64) error { return unix.Fallocate(fd, mode, off, n) }

// Fdatasync is unix.Fdatasync.
func Fdatasync(fd int) error { return unix.Fdatasync(fd) }

// GetsockoptTCPInfo is unix.GetsockoptTCPInfo.
func GetsockoptTCPInfo(fd, level, opt int) (*TCPInfo, error) {
	return unix.GetsockoptTCPInfo(fd, level, opt)
}

// GetsockoptUcred is unix.GetsockoptUcred.
func GetsockoptUcred(fd, level, opt int) (*unix.Ucred, error) {
	return unix.GetsockoptUcred(fd, level, opt)
}

// NetlinkRIB is syscall.NetlinkRIB.
func NetlinkRIB(proto, family int) ([]byte, error) { return syscall.NetlinkRIB(proto, family) }

// ParseNetlinkMessage is syscall.ParseNetlinkMessage.
func ParseNetlinkMessage(b []byte) ([]syscall.NetlinkMessage, error) {
	return syscall.ParseNetlinkMessage(b)
}

// ParseNetlinkRouteAttr is syscall.ParseNetlinkRouteAttr.
func ParseNetlinkRouteAttr(m *syscall.NetlinkMessage) ([]syscall.NetlinkRouteAttr, error) {
	return syscall.ParseNetlinkRouteAttr(m)
}

// ParseUnixCredentials is unix.ParseUnixCredentials.
func ParseUnixCredentials(m *unix.SocketControlMessage) (*unix.Ucred, error) {
	return unix.ParseUnixCredentials(m)
}

// PidfdOpen is unix.PidfdOpen.
func PidfdOpen(pid, flags int) (int, error) { return unix.PidfdOpen(pid, flags) }

// PidfdSendSignal is unix.PidfdSendSignal.
func PidfdSendSignal(pidfd int, sig unix.Signal, info *Siginfo, flags int) error {
	return unix.PidfdSendSignal(pidfd, sig, info, flags)
}

// Pipe2 is unix.Pipe2.
func Pipe2(p []int, flags int) error { return unix.Pipe2(p, flags) }

// Prctl is unix.Prctl.
func Prctl(option int, arg2, arg3, arg4, arg5 uintptr) error {
	return unix.Prctl(option, arg2, arg3, arg4, arg5)
}

// Renameat2 is unix.Renameat2.
func Renameat2(oldDir int, oldPath string, newDir int, newPath string, flags uint) error {
	return unix.Renameat2(oldDir, oldPath, newDir, newPath, flags)
}

// SchedGetaffinity is unix.SchedGetaffinity.
func SchedGetaffinity(pid int, set *CPUSet) error { return unix.SchedGetaffinity(pid, set) }

// Setns is unix.Setns.
func Setns(fd, kind int) error { return unix.Setns(fd, kind) }

// Statx is unix.Statx.
func Statx(dir int, path string, flags, mask int, stat *Statx_t) error {
	return unix.Statx(dir, path, flags, mask, stat)
}

// SyncFileRange is unix.SyncFileRange.
func SyncFileRange(fd int, off, n int64, flags int) error {
	return unix.SyncFileRange(fd, off, n, flags)
}

// Sysinfo is unix.Sysinfo.
func Sysinfo(info *Sysinfo_t) error { return unix.Sysinfo(info) }

// TimerfdCreate is unix.TimerfdCreate.
func TimerfdCreate(clock, flags int) (int, error) { return unix.TimerfdCreate(clock, flags) }

// TimerfdSettime is unix.TimerfdSettime.
func TimerfdSettime(fd, flags int, value, old *ItimerSpec) error {
	return unix.TimerfdSettime(fd, flags, value, old)
}

// Waitid is unix.Waitid.
func Waitid(kind, id int, info *Siginfo, options int, usage *unix.Rusage) error {
	return unix.Waitid(kind, id, info, options, usage)
}

// SetDeathSignal sets the signal that a child gets when the thread that started it ends; 0: none.
func SetDeathSignal(attr *syscall.SysProcAttr, sig syscall.Signal) { attr.Pdeathsig = sig }

// ChangeTime returns when a file's inode last changed, in nanoseconds.
func ChangeTime(st *syscall.Stat_t) int64 { return st.Ctim.Nano() }
