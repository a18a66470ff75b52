package dataplane

import (
	"net/netip"

	"github.com/hactl/hactl/internal/base/linux"
)

// state is the state of a connection.
type state uint8

const (
	stFree      state = iota
	stHello           // waiting for the whole ClientHello
	stDialing         // waiting for the backend to accept
	stAnswering       // hello sent, waiting for the backend's first byte
	stStreaming       // forwarding in both directions; nothing can be repeated any more
	stFollowing       // has no backend, and waits for NotifyFollowers
)

// end is one socket of a connection.
type end struct {
	fd       int32
	readable bool // recv may give something
	writable bool // send may take something
	hup      bool // the peer will send nothing more (EPOLLRDHUP)
	gone     bool // and will read nothing more (EPOLLHUP)
	failed   bool // the socket has an error
	eof      bool // everything that it sent was read
	shut     bool // we have told it that we will send nothing more
	brief    bool // only maxUnsent bytes may wait in it
}

// flow is one direction of a connection, with the data that was read but not yet written.
type flow struct {
	pending []byte // what the last write did not take
	pipe    *pipe  // only during a bulk transfer
	run     uint32 // bytes of large reads in a row, up to bulkAfter
	last    int32  // when bytes were last read, in ticks
}

// conn is a client's connection together with the one to its backend. The struct is reused
// afterwards, with the next generation.
type conn struct {
	slot  uint32
	gen   uint32
	state state
	due   bool // is in loop.due
	aged  bool // the backend's socket has its keep-alive options

	virtual bool // the client has connected to one of Config.Virtual

	client, back end
	up, down     flow // client to backend, backend to client
	target       *Target

	hello   []byte // the client's first bytes, kept until the backend's first byte
	whole   int    // how many of them are the ClientHello, and may be sent
	sent    int    // how many of them were sent to the current backend
	replay  bool   // hello may be sent to another backend
	tried   []*Target
	slow    *Target // the first target that was given up because it was silent
	waiting bool    // its target has accepted, but is held
	final   bool    // there is no other target left to try
	waits   uint8   // how often it has stayed with a slow target, because the others were slow, too
	address netip.Addr
	born    int32 // ticks
	asked   bool  // the last bytes came from the client
	rhythm  int32 // ticks between the client's last two requests; 0: it never paused
	turns   uint8 // how often the client spoke after the backend, up to openingTurns

	queue      *queue
	prev, next *conn
	deadline   int64
}

const (
	sideClient = 0
	sideBack   = 1
)

// interest has the epoll events for which every socket is registered, once and edge-triggered.
const interest = linux.EPOLLIN | linux.EPOLLOUT | linux.EPOLLRDHUP | linux.EPOLLET

// note updates e from the events of epoll.
func (e *end) note(events uint32) {
	if events&(linux.EPOLLIN|linux.EPOLLRDHUP|linux.EPOLLHUP|linux.EPOLLERR) != 0 {
		e.readable = true
	}
	if events&(linux.EPOLLOUT|linux.EPOLLHUP|linux.EPOLLERR) != 0 {
		e.writable = true
	}
	if events&(linux.EPOLLRDHUP|linux.EPOLLHUP) != 0 {
		e.hup = true
	}
	e.gone = e.gone || events&linux.EPOLLHUP != 0
	e.failed = e.failed || events&linux.EPOLLERR != 0
}

// take returns an unused conn, or a new one.
func (l *loop) take() *conn {
	var c *conn
	if n := len(l.free); n > 0 {
		c = l.free[n-1]
		l.free = l.free[:n-1]
	} else {
		c = &conn{slot: uint32(len(l.conns))}
		l.conns = append(l.conns, c)
	}
	*c = conn{slot: c.slot, gen: c.gen + 1, client: end{fd: -1}, back: end{fd: -1}}
	return c
}

// close closes c and both its sockets. With reset the peers get an RST; otherwise an orderly
// end, or an RST if the kernel still has unread bytes.
func (l *loop) close(c *conn, reset bool) {
	c.leave()
	if c.state == stHello {
		l.held -= len(c.hello)
	}
	l.closeEnd(&c.client, reset)
	l.closeBack(c, reset)
	l.dropFlow(&c.up)
	l.dropFlow(&c.down)
	l.eng.limits.leave(c.address)
	l.eng.open.Add(-1)
	l.active.Add(-1)
	c.state, c.hello, c.tried, c.slow, c.due = stFree, nil, nil, nil, false
	c.gen++
	l.free = append(l.free, c)
}

func (l *loop) closeEnd(e *end, reset bool) {
	if e.fd < 0 {
		return
	}
	if reset {
		rawSetLinger(e.fd, l.lingerNone)
	}
	rawClose(e.fd)
	e.fd = -1
}

// closeBack closes only the connection to the backend, so that another one can be tried.
func (l *loop) closeBack(c *conn, reset bool) {
	if c.target == nil {
		return
	}
	c.target.per[l.id].active.Add(-1)
	c.target, c.waiting = nil, false
	l.closeEnd(&c.back, reset)
	c.back = end{fd: -1}
}

func (l *loop) dropFlow(f *flow) {
	if f.pipe != nil {
		l.pipes.put(f.pipe)
		f.pipe = nil
	}
	f.pending = nil
}
