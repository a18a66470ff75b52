package dataplane

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// Engine is the data path: listeners, loops and their connections. Make it with New, add
// listeners with Listen, then Run it.
type Engine struct {
	cfg     Config
	birth   time.Time
	birthMS int64 // birth, in milliseconds since epoch
	loops   []*loop
	open    atomic.Int64
	limits  clientLimits
	count   counters
	turn    atomic.Uint32 // with which loop the next CloseQuiet begins

	stopping  atomic.Bool
	listeners atomic.Pointer[[]int32]
	mu        sync.Mutex // held while listeners is changed
	ignoring  int        // see ignoreVirtual; guarded by mu
}

// New returns an engine without listeners. It starts nothing.
func New(cfg Config) (*Engine, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("data path: %w", err)
	}
	now := time.Now()
	e := &Engine{cfg: cfg, birth: now, birthMS: now.Sub(epoch).Milliseconds()}
	e.limits.max = cfg.MaxConnsPerClient
	e.listeners.Store(new([]int32))
	for i := range cfg.Loops {
		l, err := newLoop(i, e)
		if err != nil {
			for _, l := range e.loops {
				l.release()
			}
			return nil, fmt.Errorf("data path: %w", err)
		}
		e.loops = append(e.loops, l)
	}
	return e, nil
}

// Listen adds a listening socket, which then belongs to the engine. Call it before Run.
func (e *Engine) Listen(fd int) error {
	if err := unix.SetNonblock(fd, true); err != nil {
		return fmt.Errorf("make the listener non-blocking: %w", err)
	}
	if err := PrepareListener(fd, e.cfg.DeadAfter); err != nil {
		return err
	}
	_ = ignoreClients(fd, false) // the last balancer may have died in Vacate; fails for a unix socket
	e.mu.Lock()
	defer e.mu.Unlock()
	fds := append(slices.Clone(e.listenerFDs()), int32(fd))
	e.listeners.Store(&fds)
	return nil
}

func (e *Engine) listenerFDs() []int32 { return *e.listeners.Load() }

// Run serves until ctx ends, then resets the remaining connections and returns nil. It can be
// called only once.
func (e *Engine) Run(ctx context.Context) error {
	// Busy loops occupy their Ps (the slots of the Go scheduler); health checks and the garbage
	// collector need others.
	if want := e.cfg.Loops + 2; runtime.GOMAXPROCS(0) < want {
		runtime.GOMAXPROCS(want)
	}
	stop := context.AfterFunc(ctx, e.stop)
	defer stop()
	errs := make([]error, len(e.loops))
	var wg sync.WaitGroup
	for i, l := range e.loops {
		l.watchListeners()
		wg.Go(func() {
			errs[i] = l.run()
			if errs[i] != nil {
				e.stop()
			}
		})
	}
	wg.Wait()
	e.StopAccepting()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, l := range e.loops {
		l.release()
	}
	return errors.Join(errs...)
}

func (e *Engine) stop() {
	e.stopping.Store(true)
	e.post(func(*loop) {})
}

// Close frees an engine that was never run.
func (e *Engine) Close() {
	for _, fd := range e.forgetListeners() {
		rawClose(fd)
	}
	for _, l := range e.loops {
		l.release()
	}
}

// StopAccepting accepts the connections that are already queued, then closes the engine's
// listeners. Later connections wait in the kernel if another process also has the sockets, and
// are refused otherwise.
func (e *Engine) StopAccepting() {
	fds := e.forgetListeners()
	// The kernel tells only one waiter about a new connection. If that was one of our loops,
	// which no longer watches the listener, the connection would wait until the next one
	// arrives. So each loop accepts once more. This also ensures that no loop is accepting from
	// a descriptor while it is closed.
	e.call(func(l *loop) { l.leaveListeners(fds) })
	for _, fd := range fds {
		rawClose(fd)
	}
}

// forgetListeners makes the loops stop watching the listeners, and returns these.
func (e *Engine) forgetListeners() []int32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	fds := e.listenerFDs()
	e.listeners.Store(new([]int32))
	for _, fd := range fds {
		for _, l := range e.loops {
			// If another process has the socket, too, closing the descriptor does not remove it
			// from epoll.
			if l.ep >= 0 {
				_ = linux.EpollCtl(l.ep, linux.EPOLL_CTL_DEL, int(fd), nil)
			}
		}
	}
	return fds
}

// Cut resets t's connections. Those to which it has not sent a byte yet go to another backend
// instead.
func (e *Engine) Cut(t *Target) {
	e.post(func(l *loop) {
		for _, c := range l.conns {
			if c.state == stFree || c.target != t {
				continue
			}
			if c.state == stStreaming {
				l.eng.count.cut.Add(1)
				l.close(c, true)
			} else {
				l.retry(c, Silent)
			}
		}
	})
}

// CloseQuiet closes up to n connections of t on which nothing was sent for at least quiet, and
// returns how many. It begins with those whose clients' next requests are farthest away,
// according to their rhythm, and spares those whose rhythm is unknown. If t is nil, it closes
// connections of all targets, and spares fewer, because all are to end soon.
func (e *Engine) CloseQuiet(t *Target, n int, quiet time.Duration) int {
	var (
		done atomic.Int64
		wg   sync.WaitGroup
		left = n
	)
	// Begin with another loop each time, in case there are fewer connections to close than
	// loops.
	first := int(e.turn.Add(1))
	for i := range e.loops {
		l := e.loops[(first+i)%len(e.loops)]
		share := (left + len(e.loops) - i - 1) / (len(e.loops) - i)
		left -= share
		if share == 0 {
			continue
		}
		l.postCounted(&wg, func(l *loop) {
			for _, c := range l.quietest(t, share, quiet) {
				if rawWaiting(c.client.fd, l.buf) {
					continue // the client has just sent something
				}
				l.close(c, false)
				done.Add(1)
			}
		})
	}
	wg.Wait()
	return int(done.Load())
}

// CloseOlder closes those connections accepted before than that are quiet, like CloseQuiet. It
// returns how many of the connections accepted before than are left.
func (e *Engine) CloseOlder(than time.Time, quiet time.Duration) (left int) {
	limit := int32(than.Sub(e.birth).Milliseconds() / tickMS)
	var others atomic.Int64
	e.call(func(l *loop) {
		for _, c := range l.quietest(nil, len(l.conns), quiet) {
			if c.born <= limit && !rawWaiting(c.client.fd, l.buf) {
				l.close(c, false)
			}
		}
		for _, c := range l.conns {
			if c.state != stFree && c.state != stFollowing && c.born <= limit {
				others.Add(1)
			}
		}
	})
	return int(others.Load())
}

// Open returns the current number of connections.
func (e *Engine) Open() int64 { return e.open.Load() }

// MaxConns returns the greatest allowed number of connections.
func (e *Engine) MaxConns() int { return e.cfg.MaxConns }

// Beats returns how often each loop has woken up, which is at least twice a second unless it
// hangs.
func (e *Engine) Beats() []uint64 {
	beats := make([]uint64, len(e.loops))
	for i, l := range e.loops {
		beats[i] = l.beats.Load()
	}
	return beats
}

func (e *Engine) post(f func(*loop)) {
	for _, l := range e.loops {
		l.post(f)
	}
}

// call calls f in each loop that has not ended, and waits for that.
func (e *Engine) call(f func(*loop)) {
	var wg sync.WaitGroup
	for _, l := range e.loops {
		l.postCounted(&wg, f)
	}
	wg.Wait()
}
