package singleton

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// gateBuffer is how much is forwarded at most after each check of the clock.
const gateBuffer = 32 << 10

// GateMain runs the process of a Gate for one lease. cmd/podmaster calls it at once if it was
// started with GateArg. It returns when podmaster closes the pipe. At the deadline the kernel
// kills the process, and resets all its connections.
func GateMain() error {
	unix.CloseOnExec(gateOrdersFD)
	// Catch these signals: when systemd sends SIGTERM to the whole unit, podmaster still
	// decides when this process ends.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	orders := json.NewDecoder(os.NewFile(gateOrdersFD, "orders"))
	var first gateOrder
	if err := orders.Decode(&first); err != nil {
		return fmt.Errorf("gate: first order: %w", err)
	}
	killTimer, err := process.NewKillTimer()
	if err != nil {
		return fmt.Errorf("gate: %w", err)
	}
	g := &gateway{target: first.Target, killTimer: killTimer}
	if err := g.setDeadline(first.Deadline); err != nil {
		return err
	}
	file := os.NewFile(gateListenerFD, "listener")
	ln, err := net.FileListener(file)
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("gate: %w", err)
	}
	ended := make(chan error, 2)
	go func() { ended <- g.follow(orders) }()
	go func() { ended <- g.serve(ln) }()
	return <-ended
}

// gateway is the state of GateMain.
type gateway struct {
	target    string
	killTimer *process.KillTimer
	deadline  atomic.Int64 // CLOCK_BOOTTIME, ns

	mu       sync.Mutex
	warnedAt time.Time // when warn last wrote something
}

// setDeadline moves the kill timer before the deadline itself, so that nothing is forwarded without a
// kill timer.
func (g *gateway) setDeadline(deadline time.Duration) error {
	if err := g.killTimer.Set(deadline); err != nil {
		return fmt.Errorf("gate: %w", err)
	}
	g.deadline.Store(int64(deadline))
	return nil
}

func (g *gateway) valid() bool { return int64(lease.Boottime{}.Now()) < g.deadline.Load() }

// follow receives new deadlines until podmaster closes the pipe.
func (g *gateway) follow(orders *json.Decoder) error {
	for {
		var o gateOrder
		switch err := orders.Decode(&o); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("gate: %w", err)
		}
		if err := g.setDeadline(o.Deadline); err != nil {
			return err
		}
	}
}

func (g *gateway) serve(ln net.Listener) error {
	for {
		c, err := ln.Accept()
		switch {
		case err == nil:
			go g.forward(c.(*net.TCPConn))
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("gate: %w", err)
		default:
			g.warn(err.Error())
			time.Sleep(50 * time.Millisecond) // probably out of file descriptors
		}
	}
}

// forward forwards a client's connection to the target. If the process is killed, the kernel resets
// both connections and drops unsent data, because their linger time is 0.
func (g *gateway) forward(in *net.TCPConn) {
	_ = in.SetLinger(0)
	dialer := net.Dialer{Timeout: 5 * time.Second}
	conn, err := dialer.Dial("tcp", g.target)
	if err != nil {
		g.warn("the target does not answer: " + err.Error())
		_ = in.Close()
		return
	}
	out := conn.(*net.TCPConn)
	_ = out.SetLinger(0)
	var both sync.WaitGroup
	both.Go(func() { g.copy(out, in) })
	both.Go(func() { g.copy(in, out) })
	both.Wait()
	// Both sides have ended. Keep the linger time until the target has acknowledged everything:
	// if the lease ends first, the rest must still be dropped.
	awaitAcknowledged(out)
	_ = in.SetLinger(-1)
	_ = in.Close()
	_ = out.Close()
}

// awaitAcknowledged waits until the peer has acknowledged all data, or is gone.
func awaitAcknowledged(c *net.TCPConn) {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		left, failed := 0, 0
		err := raw.Control(func(fd uintptr) {
			left, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
			failed, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
		})
		if err != nil || left == 0 || failed != 0 {
			return
		}
		time.Sleep(pause)
	}
}

// warnEvery is the least time between two lines of warn.
const warnEvery = 10 * time.Second

// warn tells podmaster what is wrong with a connection, through stderr. It limits how often
// it does so.
func (g *gateway) warn(what string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := time.Now(); g.warnedAt.IsZero() || now.Sub(g.warnedAt) >= warnEvery {
		g.warnedAt = now
		fmt.Fprintln(os.Stderr, what)
	}
}

// copy copies from src to dst during the lease, and then resets both. It checks the clock before
// each write, because the kill timer only acts a moment after the deadline. The kill timer is for a process
// that is stopped between the check and the write.
func (g *gateway) copy(dst, src *net.TCPConn) {
	buf := make([]byte, gateBuffer)
	for {
		n, err := src.Read(buf)
		if n > 0 {
			if !g.valid() {
				reset(src)
				reset(dst)
				return
			}
			if _, werr := dst.Write(buf[:n]); werr != nil {
				reset(src)
				return
			}
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				_ = dst.CloseWrite()
			} else {
				reset(dst)
			}
			return
		}
	}
}
