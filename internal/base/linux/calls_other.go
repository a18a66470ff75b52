//go:build !linux

package linux

import (
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

func missing(call string) error { return fmt.Errorf("%s needs Linux: %w", call, unix.ENOSYS) }

// Accept4 fails.
func Accept4(fd, flags int) (int, unix.Sockaddr, error) { return -1, nil, missing("Accept4") }

// Adjtimex fails.
func Adjtimex(buf *Timex) (int, error) { return -1, missing("Adjtimex") }

// AttachFilter fails.
func AttachFilter(fd int, program []SockFilter) error { return missing("AttachFilter") }

// BindToDevice fails.
func BindToDevice(fd int, device string) error { return missing("BindToDevice") }

// EpollCreate1 fails.
func EpollCreate1(flags int) (int, error) { return -1, missing("EpollCreate1") }

// EpollCtl fails.
func EpollCtl(epfd, op, fd int, event *EpollEvent) error { return missing("EpollCtl") }

// EpollWait fails.
func EpollWait(epfd int, events []EpollEvent, msec int) (int, error) { return -1, missing("EpollWait") }

// Eventfd fails.
func Eventfd(initial uint, flags int) (int, error) { return -1, missing("Eventfd") }

// Fallocate fails.
func Fallocate(fd int, mode uint32, off, n int64) error { return missing("Fallocate") }

// Fdatasync fails.
func Fdatasync(fd int) error { return missing("Fdatasync") }

// GetsockoptTCPInfo fails.
func GetsockoptTCPInfo(fd, level, opt int) (*TCPInfo, error) {
	return nil, missing("GetsockoptTCPInfo")
}

// GetsockoptUcred fails.
func GetsockoptUcred(fd, level, opt int) (*Ucred, error) { return nil, missing("GetsockoptUcred") }

// NetlinkRIB fails.
func NetlinkRIB(proto, family int) ([]byte, error) { return nil, missing("NetlinkRIB") }

// ParseNetlinkMessage fails.
func ParseNetlinkMessage(b []byte) ([]NetlinkMessage, error) {
	return nil, missing("ParseNetlinkMessage")
}

// ParseNetlinkRouteAttr fails.
func ParseNetlinkRouteAttr(m *NetlinkMessage) ([]NetlinkRouteAttr, error) {
	return nil, missing("ParseNetlinkRouteAttr")
}

// ParseUnixCredentials fails.
func ParseUnixCredentials(m *unix.SocketControlMessage) (*Ucred, error) {
	return nil, missing("ParseUnixCredentials")
}

// PidfdOpen fails.
func PidfdOpen(pid, flags int) (int, error) { return -1, missing("PidfdOpen") }

// PidfdSendSignal fails.
func PidfdSendSignal(pidfd int, sig unix.Signal, info *Siginfo, flags int) error {
	return missing("PidfdSendSignal")
}

// Pipe2 fails.
func Pipe2(p []int, flags int) error { return missing("Pipe2") }

// Prctl fails.
func Prctl(option int, arg2, arg3, arg4, arg5 uintptr) error { return missing("Prctl") }

// Renameat2 fails.
func Renameat2(oldDir int, oldPath string, newDir int, newPath string, flags uint) error {
	return missing("Renameat2")
}

// SchedGetaffinity fails.
func SchedGetaffinity(pid int, set *CPUSet) error { return missing("SchedGetaffinity") }

// Setns fails.
func Setns(fd, kind int) error { return missing("Setns") }

// Statx fails.
func Statx(dir int, path string, flags, mask int, stat *Statx_t) error { return missing("Statx") }

// SyncFileRange fails.
func SyncFileRange(fd int, off, n int64, flags int) error { return missing("SyncFileRange") }

// Sysinfo fails.
func Sysinfo(info *Sysinfo_t) error { return missing("Sysinfo") }

// TimerfdCreate fails.
func TimerfdCreate(clock, flags int) (int, error) { return -1, missing("TimerfdCreate") }

// TimerfdSettime fails.
func TimerfdSettime(fd, flags int, value, old *ItimerSpec) error { return missing("TimerfdSettime") }

// Waitid fails.
func Waitid(kind, id int, info *Siginfo, options int, usage *unix.Rusage) error {
	return missing("Waitid")
}

// SetDeathSignal does nothing: a child outlives its parent here.
func SetDeathSignal(*syscall.SysProcAttr, syscall.Signal) {}

// ChangeTime returns when a file's inode last changed, in nanoseconds.
func ChangeTime(st *syscall.Stat_t) int64 { return st.Ctimespec.Nano() }
