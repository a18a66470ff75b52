package dataplane

import (
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

const (
	pipeSize  = 1 << 20 // the most that an unprivileged user gets
	pipesIdle = 8       // kept for the next bulk transfer
)

// pipe holds the bytes of a bulk transfer in the kernel.
type pipe struct {
	r, w  int32
	bytes int // in it now
}

// pipeCache lends at most max pipes to directions with a bulk transfer.
type pipeCache struct {
	idle []*pipe
	lent int
	max  int
}

// get returns an empty pipe, or nil if all are in use or none can be made.
func (pc *pipeCache) get() *pipe {
	if n := len(pc.idle); n > 0 {
		p := pc.idle[n-1]
		pc.idle = pc.idle[:n-1]
		pc.lent++
		return p
	}
	if pc.lent >= pc.max {
		return nil
	}
	var fds [2]int
	if linux.Pipe2(fds[:], unix.O_NONBLOCK|unix.O_CLOEXEC) != nil {
		return nil
	}
	// This fails for an unprivileged user with many pipes; a smaller one works, too.
	_, _ = unix.FcntlInt(uintptr(fds[1]), linux.F_SETPIPE_SZ, pipeSize)
	pc.lent++
	return &pipe{r: int32(fds[0]), w: int32(fds[1])}
}

// put takes a pipe back, and closes it if there are bytes left in it.
func (pc *pipeCache) put(p *pipe) {
	pc.lent--
	if p.bytes > 0 || len(pc.idle) >= pipesIdle {
		p.close()
		return
	}
	pc.idle = append(pc.idle, p)
}

func (pc *pipeCache) clear() {
	for _, p := range pc.idle {
		p.close()
	}
	pc.idle = nil
}

func (p *pipe) close() {
	rawClose(p.r)
	rawClose(p.w)
}
