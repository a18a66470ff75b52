package dataplane

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

type sockOpt struct {
	level, opt int
	value      int32
}

// clientFactor is how many times longer than a backend's machine a client's may be silent,
// because a laptop that changes its network comes back.
const clientFactor = 6

// deadPeerOpts returns options for a TCP socket. Their keep-alive probes discover that the
// machine at the other end of an idle connection is gone. The first one comes after two fifths
// of after, the others until after is over.
//
// TCP_USER_TIMEOUT is not set on purpose: it would also end a connection whose peer
// acknowledges everything but does not read for a while, as with a paged `kubectl logs -f` or
// `kubectl exec` into a busy program. sweep deals with unacknowledged data.
func deadPeerOpts(after time.Duration) []sockOpt {
	opts := []sockOpt{{unix.IPPROTO_TCP, unix.TCP_NODELAY, 1}}
	if after <= 0 {
		return opts
	}
	sec := int32((after + time.Second - 1) / time.Second)
	idle := max(1, sec*2/5)
	const probes = 3
	interval := max(1, (sec-idle)/probes)
	count := max(1, (sec-idle)/interval)
	return append(opts,
		sockOpt{unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		sockOpt{unix.IPPROTO_TCP, linux.TCP_KEEPIDLE, idle},
		sockOpt{unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, interval},
		sockOpt{unix.IPPROTO_TCP, unix.TCP_KEEPCNT, count})
}

// setOpts sets the keep-alive options of a backend's socket. It takes five calls, which a short
// connection does not need. If one fails, the kernel's default remains.
func (l *loop) setOpts(fd int32) {
	for i := range l.opts {
		o := &l.opts[i]
		_ = rawSetInt(fd, o.level, o.opt, &o.value)
	}
}

// PrepareListener sets the options of a listening TCP socket, which accepted connections
// inherit. It does not change other kinds of sockets.
func PrepareListener(fd int, deadAfter time.Duration) error {
	domain, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, linux.SO_DOMAIN)
	if err != nil {
		return fmt.Errorf("read the listener's domain: %w", err)
	}
	if domain != unix.AF_INET && domain != unix.AF_INET6 {
		return nil
	}
	for _, o := range deadPeerOpts(deadAfter * clientFactor) {
		if err := unix.SetsockoptInt(fd, o.level, o.opt, int(o.value)); err != nil {
			return fmt.Errorf("set option %d/%d of the listener: %w", o.level, o.opt, err)
		}
	}
	return nil
}
