package dataplane

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

const (
	bufSize   = 64 << 10
	tickMS    = 100  // unit of conn.born and flow.last
	sweepMS   = 1000 // between two sweeps
	maxEvents = 256

	dataListener = -1 // in place of a connection's slot: a listener, with its index in place of the generation
	dataMailbox  = -2
)

// loop serves some of the connections. Only its own goroutine uses the fields, unless their
// comments say otherwise.
type loop struct {
	id  int
	eng *Engine
	ep  int

	now     int64 // milliseconds since the engine's birth, at the last wake-up
	swept   int64
	sweeps  int
	conns   []*conn // by slot
	free    []*conn
	due     []*conn // connections that have something to do
	spare   []*conn
	scratch []*Target
	pipes   pipeCache
	held    int     // bytes of unfinished ClientHellos
	maxHeld int     // limit of held
	tokens  float64 // replays that the budget now allows
	paused  int64   // when to accept connections again; 0: not paused
	streak  streak  // see wait
	reserve int32   // a file descriptor to give up when no other is left

	helloQ queue // clients that have not sent their whole ClientHello
	tryQ   queue // connections whose backend has not sent its first byte, and can be replaced
	lastQ  queue // the same, if there is no better backend: it gets more time

	followers queue // they have no time limit

	buf        []byte
	events     []linux.EpollEvent
	ev         *linux.EpollEvent
	peer       *acceptBuf
	tcpInfo    *tcpInfoBuf
	one        *int32
	unsent     *int32 // maxUnsent
	opts       []sockOpt
	lingerNone *unix.Linger

	active atomic.Int64  // connections; read by other loops
	beats  atomic.Uint64 // wake-ups; read by the watchdog

	wake  int32 // eventfd
	mu    sync.Mutex
	mail  []func(*loop) // guarded by mu
	ended bool          // guarded by mu; the mailbox is closed
}

func newLoop(id int, e *Engine) (_ *loop, err error) {
	l := &loop{
		id: id, eng: e, ep: -1, wake: -1, reserve: -1,
		buf: make([]byte, bufSize), events: make([]linux.EpollEvent, maxEvents),
		ev: new(linux.EpollEvent), peer: new(acceptBuf), tcpInfo: new(tcpInfoBuf), one: new(int32), unsent: new(int32),
		lingerNone: &unix.Linger{Onoff: 1},
		tokens:     replayBurst,
	}
	l.helloQ.after = e.cfg.HelloTimeout.Milliseconds()
	l.tryQ.after = e.cfg.ReplayAfter.Milliseconds()
	l.lastQ.after = e.cfg.AnswerTimeout.Milliseconds()
	l.maxHeld = e.cfg.HelloMemory / e.cfg.Loops
	l.pipes.max = max(1, e.cfg.MaxPipes/e.cfg.Loops)
	l.opts = deadPeerOpts(e.cfg.DeadAfter)
	*l.one, *l.unsent = 1, maxUnsent
	defer func() {
		if err != nil {
			l.release()
		}
	}()
	if l.ep, err = linux.EpollCreate1(linux.EPOLL_CLOEXEC); err != nil {
		return nil, fmt.Errorf("create epoll: %w", err)
	}
	wake, err := linux.Eventfd(0, linux.EFD_CLOEXEC|linux.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("create eventfd: %w", err)
	}
	l.wake = int32(wake)
	if err := linux.EpollCtl(l.ep, linux.EPOLL_CTL_ADD, wake, &linux.EpollEvent{Events: linux.EPOLLIN, Fd: dataMailbox}); err != nil {
		return nil, fmt.Errorf("watch the mailbox: %w", err)
	}
	l.openReserve()
	return l, nil
}

// release frees the loop's own resources.
func (l *loop) release() {
	for _, fd := range []int32{l.wake, l.reserve, int32(l.ep)} {
		if fd >= 0 {
			rawClose(fd)
		}
	}
	l.pipes.clear()
	l.wake, l.reserve, l.ep = -1, -1, -1
}

// run serves until the engine stops, or epoll fails.
func (l *loop) run() error {
	defer l.finish()
	for !l.eng.stopping.Load() {
		n, err := l.wait()
		if err != nil {
			return err
		}
		now := time.Since(l.eng.birth).Milliseconds()
		l.now, l.streak = now, l.streak.after(n, now-l.now)
		l.beats.Add(1)
		l.dispatch(l.events[:n])
		l.expire()
	}
	return nil
}

// finish closes the mailbox, executes the last functions in it, and resets the remaining
// connections.
func (l *loop) finish() {
	l.readMail(true)
	for _, c := range l.conns {
		if c.state != stFree {
			l.close(c, true)
		}
	}
}

// dispatch first serves the connections that have events, and only then accepts new ones and
// reads the mailbox. Those can close connections or give them other backends, and an event for
// the old backend must not be taken for one of the new.
func (l *loop) dispatch(events []linux.EpollEvent) {
	for i := range events {
		if ev := &events[i]; ev.Fd >= 0 {
			l.note(ev)
		}
	}
	l.serve()
	for i := range events {
		switch ev := &events[i]; ev.Fd {
		case dataListener:
			l.accept(int(ev.Pad))
		case dataMailbox:
			l.readMail(false)
		}
	}
}

// note records an event for its connection, which serve then continues.
func (l *loop) note(ev *linux.EpollEvent) {
	slot, side := uint32(ev.Fd)>>1, ev.Fd&1
	c := l.conns[slot]
	if c.state == stFree || c.gen != uint32(ev.Pad) {
		return // was closed in the meantime
	}
	if side == sideClient {
		c.client.note(ev.Events)
	} else {
		c.back.note(ev.Events)
	}
	l.later(c)
}

// later makes serve continue with c.
func (l *loop) later(c *conn) {
	if !c.due {
		c.due = true
		l.due = append(l.due, c)
	}
}

// serve continues with all connections that have something to do.
func (l *loop) serve() {
	list := l.due
	l.due = l.spare[:0]
	for _, c := range list {
		if c.due { // otherwise it was closed, and perhaps reused
			c.due = false
			l.advance(c)
		}
	}
	l.spare = list[:0]
}

// advance does everything that is possible for c now.
func (l *loop) advance(c *conn) {
	switch c.state {
	case stHello:
		l.readClient(c)
	case stFollowing:
		l.checkFollower(c)
	case stDialing, stAnswering:
		if c.client.failed {
			l.close(c, true) // the client has reset it
			return
		}
		// A unix client that has sent everything and closed only hangs up, which is no failure.
		l.exchangeHello(c)
	}
	if c.state == stStreaming {
		l.stream(c)
		if c.client.failed && c.state == stStreaming {
			l.close(c, true) // there is nobody left to send to, even if the backend is blocked
		}
	}
}

// expire handles everything whose time is over.
func (l *loop) expire() {
	for c := l.helloQ.expired(l.now); c != nil; c = l.helloQ.expired(l.now) {
		l.eng.count.helloTimeout.Add(1)
		l.close(c, true)
	}
	for c := l.tryQ.expired(l.now); c != nil; c = l.tryQ.expired(l.now) {
		if c.waiting {
			l.waitOrMove(c)
		} else {
			l.silent(c)
		}
	}
	for c := l.lastQ.expired(l.now); c != nil; c = l.lastQ.expired(l.now) {
		l.eng.count.noAnswer.Add(1)
		l.eng.cfg.Router.Trouble(c.target, Silent)
		l.close(c, true)
	}
	if l.paused != 0 && l.now >= l.paused {
		l.paused = 0
		l.watchListeners()
	}
	if l.now-l.swept >= sweepMS {
		l.refillBudget(float64(l.now-l.swept) / 1000)
		l.swept = l.now
		l.sweep()
	}
}

// post adds f to the mailbox. It returns false if the loop has ended.
func (l *loop) post(f func(*loop)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return false
	}
	l.mail = append(l.mail, f)
	if len(l.mail) == 1 {
		one := [8]byte{1}
		_, _ = unix.Write(int(l.wake), one[:])
	}
	return true
}

// postCounted is post, and makes wg wait for f, unless the loop has ended.
func (l *loop) postCounted(wg *sync.WaitGroup, f func(*loop)) {
	wg.Add(1)
	counted := func(l *loop) {
		defer wg.Done()
		f(l)
	}
	if !l.post(counted) {
		wg.Done()
	}
}

func (l *loop) readMail(last bool) {
	var n [8]byte
	_, _ = unix.Read(int(l.wake), n[:])
	l.mu.Lock()
	mail := l.mail
	l.mail = nil
	l.ended = last
	l.mu.Unlock()
	for _, f := range mail {
		f(l)
	}
}

func (l *loop) tick() int32 { return int32(l.now / tickMS) }
