package singleton

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// GateArg is the argument that makes cmd/podmaster the process of a gate.
const GateArg = "__gate"

// Gate forwards TCP connections from an address to a target, but only during a lease. A separate
// process forwards them, a new process for each lease (GateMain). The kernel kills that process a margin
// before the lease's deadline, in whatever state it is, so that no byte passes late, not even
// a byte that was read in time. Between leases the gate resets new connections.
type Gate struct {
	target string
	margin time.Duration
	self   []string // the command line that calls GateMain
	ln     *net.TCPListener
	log    *slog.Logger

	mu   sync.Mutex // held while the accepting goroutine is replaced
	stop func()     // ends the accepting goroutine; nil once the gate is closed
}

// gateOrder is a message from podmaster to the gate's process. The messages are JSON values,
// one after another.
type gateOrder struct {
	Target   string        `json:"target,omitempty"` // only in the first message
	Deadline time.Duration `json:"deadline"`         // CLOCK_BOOTTIME: nothing is forwarded from then on
}

// The file descriptors of the gate's process, besides the standard ones.
const (
	gateOrdersFD   = 3
	gateListenerFD = 4
)

// NewGate listens at once, so that an address in use is an error before any lease, and refuses
// connections until Open. The gate shuts a margin before the lease's deadline, because on a busy
// machine the kernel needs a moment to end a process. The caller must Close it.
func NewGate(listen, target string, margin time.Duration, log *slog.Logger) (*Gate, error) {
	if _, _, err := net.SplitHostPort(target); err != nil {
		return nil, fmt.Errorf("gate target: %w", err)
	}
	ln, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, fmt.Errorf("gate: %w", err)
	}
	log = cmp.Or(log, logging.Discard())
	g := &Gate{target: target, margin: margin, self: []string{"/proc/self/exe", GateArg}, ln: ln.(*net.TCPListener), log: log, stop: func() {}}
	g.exchange(g.refuse)
	return g, nil
}

// Addr is the address on which the gate listens.
func (g *Gate) Addr() net.Addr { return g.ln.Addr() }

// Close shuts the gate and frees its address.
func (g *Gate) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stop == nil {
		return nil
	}
	g.stop()
	g.stop = nil
	return g.ln.Close()
}

// Open forwards connections until Shut, as long as term is valid. New connections are accepted
// as soon as it has returned.
func (g *Gate) Open(term *lease.Term) {
	g.exchange(func(ctx context.Context) {
		for ctx.Err() == nil {
			g.forward(ctx, term)
			// If the work is only suspended, the lease may be extended after its deadline. The
			// first connection after that is still reset.
			g.refuseUntil(ctx, func() bool { return g.mayForward(term) })
		}
	})
}

// Shut resets all connections and refuses new ones.
func (g *Gate) Shut() { g.exchange(g.refuse) }

// exchange ends the goroutine that accepts connections, and starts next in its place.
func (g *Gate) exchange(next func(context.Context)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stop == nil {
		return
	}
	g.stop()
	_ = g.ln.SetDeadline(time.Time{})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		next(ctx)
	}()
	g.stop = func() {
		cancel()
		_ = g.ln.SetDeadline(time.Unix(1, 0)) // ends an Accept
		<-done
	}
}

// refuse resets new connections until ctx ends.
func (g *Gate) refuse(ctx context.Context) { g.refuseUntil(ctx, func() bool { return false }) }

// refuseUntil resets new connections until ctx ends, or enough returns true after a connection.
func (g *Gate) refuseUntil(ctx context.Context, enough func() bool) {
	for ctx.Err() == nil {
		c, err := g.ln.AcceptTCP()
		switch {
		case err == nil:
			reset(c)
			if enough() {
				return
			}
		case ctx.Err() == nil:
			g.log.Warn("the gate cannot accept", "err", err)
			sleep.For(ctx, 50*time.Millisecond)
		}
	}
}

func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // sends an RST and drops unsent data
	_ = c.Close()
}

// shutsAt returns when the gate shuts unless the lease is renewed, and a channel that is closed when
// it is renewed.
func (g *Gate) shutsAt(term *lease.Term) (at time.Duration, renewed <-chan struct{}) {
	deadline, renewed := term.Deadline()
	return deadline - g.margin, renewed
}

func (g *Gate) mayForward(term *lease.Term) bool {
	at, _ := g.shutsAt(term)
	return lease.Boottime{}.Now() < at
}

// forward keeps a forwarding process running until ctx or the lease ends.
func (g *Gate) forward(ctx context.Context, term *lease.Term) {
	pause := backoff.Backoff{Base: 50 * time.Millisecond, Max: 2 * time.Second}
	over := func() bool { return ctx.Err() != nil || !g.mayForward(term) }
	for !over() {
		err := g.process(ctx, term)
		if over() {
			return
		}
		g.log.Warn("the gate's process ended during the lease, and is started again", "err", err)
		sleep.For(ctx, pause.Next())
	}
}

// process runs a forwarding process and sends it each new deadline. It returns when the process
// has ended, and kills the process when ctx ends.
func (g *Gate) process(ctx context.Context, term *lease.Term) error {
	ordersR, orders, err := os.Pipe()
	if err != nil {
		return err
	}
	defer orders.Close()
	p, err := g.start(ordersR)
	_ = ordersR.Close()
	if err != nil {
		return err
	}
	for target := g.target; ; target = "" {
		deadline, renewed := g.shutsAt(term)
		// A stopped process does not read, and keeps the last deadline that it knows.
		order, err := json.Marshal(gateOrder{Target: target, Deadline: deadline})
		if err == nil {
			err = writeWithin(orders, order, pipeWriteTimeout)
		}
		if err != nil {
			g.log.Debug("the gate's process does not read its new deadline", "err", err)
		}
		select {
		case <-renewed:
		case <-p.Done():
			return p.Err()
		case <-ctx.Done():
			_ = p.Kill()
			p.Wait()
			return nil
		}
	}
}

func (g *Gate) start(orders *os.File) (*process.Process, error) {
	ln, err := g.dup()
	if err != nil {
		return nil, err
	}
	defer ln.Close()
	output, stderr, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stderr.Close()
	p, err := process.Start(process.Config{
		Path: g.self[0], Args: g.self[1:], Stderr: stderr, ExtraFiles: []*os.File{orders, ln}, Companion: true,
	})
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	go g.logStderr(output)
	return p, nil
}

// dup duplicates the listener's file descriptor for another process. TCPListener.File would not
// do: process.Start would set its file to blocking mode, which all descriptors of a socket
// share, and so the listener itself.
func (g *Gate) dup() (*os.File, error) {
	var fd int
	if err := localnet.Control(g.ln, func(from int) (err error) {
		fd, err = unix.FcntlInt(uintptr(from), unix.F_DUPFD_CLOEXEC, 0)
		return err
	}); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "listener"), nil
}

// logStderr logs what the gate's process writes to stderr.
func (g *Gate) logStderr(output *os.File) {
	defer output.Close()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		g.log.Warn("the gate process reported an error", "reason", lines.Text())
	}
}
