package dataplane

import (
	"golang.org/x/sys/unix"
)

const (
	turnReads  = 8         // reads of one direction before other connections get their turn
	largeRead  = 16 << 10  // reads of this size suggest a bulk transfer
	bulkAfter  = 128 << 10 // bytes of large reads in a row after which splicing begins
	spliceMax  = 1 << 20
	spliceTurn = 4

	// maxUnsent is how many bytes of a bulk transfer may wait in the receiver's socket, besides those
	// on their way. The kernel would take megabytes, and the later it sends them, the fewer of them are
	// still in the processor's cache.
	maxUnsent = 256 << 10
)

// outcome is the result of a direction's turn.
type outcome int

const (
	waits  outcome = iota // nothing more to do before the next event
	yields                // there is more to do, but others get their turn first
	breaks                // a socket failed
)

// stream forwards what it can in both directions. The backend's bytes come first: if a server
// answers and closes without reading, our write to it fails, but its answer must not be lost.
func (l *loop) stream(c *conn) {
	down := l.pump(c, &c.down, &c.back, &c.client)
	up := outcome(breaks)
	if down != breaks {
		up = l.pump(c, &c.up, &c.client, &c.back)
	}
	switch {
	case up == breaks:
		if down != breaks {
			// The backend may have answered meanwhile, and closed without reading more. Forward
			// its last bytes, but do not pretend that it has ended in an orderly way.
			c.back.readable, c.client.shut = true, true
			l.pump(c, &c.down, &c.back, &c.client)
		}
		l.close(c, true)
	case c.client.eof && c.back.eof && c.up.empty() && c.down.empty():
		l.close(c, false)
	case up == yields || down == yields:
		l.later(c)
	}
}

func (f *flow) empty() bool {
	inPipe := f.pipe != nil && f.pipe.bytes != 0
	return len(f.pending) == 0 && !inPipe
}

// pump forwards one direction until there is nothing to read, the other side takes no more, or
// its turn is over.
func (l *loop) pump(c *conn, f *flow, from, to *end) outcome {
	for turn := 0; ; turn++ {
		if !f.empty() {
			if !to.writable {
				return waits
			}
			if !l.flush(f, to) {
				return breaks
			}
			if !f.empty() {
				return waits
			}
		}
		if from.eof {
			l.endStream(c, f, to)
			return waits
		}
		if !from.readable || !to.writable {
			return waits
		}
		if splicedEnough := f.pipe != nil && turn == spliceTurn; turn == turnReads || splicedEnough {
			return yields
		}
		if f.run >= bulkAfter {
			if ok, broken := l.spliceIn(c, f, from, to); broken {
				return breaks
			} else if ok {
				continue
			}
		}
		n, ok := l.received(c, f, from, rawRecv(from.fd, l.buf), len(l.buf))
		if !ok {
			return breaks
		}
		if n > 0 && !l.sent(f, to, l.buf[:n], rawSend(to.fd, l.buf[:n])) {
			return breaks
		}
	}
}

// endStream tells the receiver that nothing more comes. If the other direction has also ended,
// it leaves that to the closing of both sockets, which takes fewer calls.
func (l *loop) endStream(c *conn, f *flow, to *end) {
	l.releasePipe(f)
	if to.shut {
		return
	}
	to.shut = true
	if !to.eof || !c.up.empty() || !c.down.empty() {
		rawShutdownWrite(to.fd)
	}
}

// account counts n bytes that were read from one side.
func (l *loop) account(c *conn, f *flow, n int) {
	now := l.tick()
	p := &c.target.per[l.id]
	if f == &c.up {
		if !c.asked {
			c.noteRequest(now)
		}
		c.asked = true
		p.bytesUp.Add(int64(n))
	} else {
		c.asked = false
		p.bytesDown.Add(int64(n))
		p.heard.Store(l.eng.birthMS + l.now)
	}
	f.last = now
}

// drained is called after a read that got everything. If the peer has already said that nothing
// more comes, this was the end, and no further read is necessary.
func (l *loop) drained(e *end) {
	e.readable = false
	if e.hup {
		e.eof = true
	}
}

// received handles the result of reading up to size bytes. It returns how many to forward, or
// false if the socket has failed.
func (l *loop) received(c *conn, f *flow, from *end, r result, size int) (n int, ok bool) {
	switch {
	case r > 0:
	case r == 0:
		from.eof, from.readable = true, false
		return 0, true
	case r == tryAgain:
		from.readable = false
		return 0, true
	default:
		return 0, r == interrupted
	}
	n = int(r)
	l.account(c, f, n)
	if n < size {
		l.drained(from)
	}
	if n >= largeRead {
		f.run = min(f.run+uint32(n), bulkAfter)
	} else {
		f.run = 0
	}
	return n, true
}

// sent handles the result of writing p, and keeps what the socket did not take. It returns
// false if the socket has failed.
func (l *loop) sent(f *flow, to *end, p []byte, r result) bool {
	switch {
	case r == result(len(p)):
		return true
	case r >= 0:
		p = p[r:]
	case r != tryAgain && r != interrupted:
		return false
	}
	to.writable = r == interrupted
	f.pending = append([]byte(nil), p...)
	return true
}

// flush writes the kept data. It returns false if the socket has failed.
func (l *loop) flush(f *flow, to *end) bool {
	for len(f.pending) > 0 && to.writable {
		switch r := rawSend(to.fd, f.pending); {
		case r >= 0:
			f.pending = f.pending[r:]
		case r == tryAgain:
			to.writable = false
		case r != interrupted:
			return false
		}
	}
	if len(f.pending) > 0 {
		return true
	}
	f.pending = nil
	if f.pipe == nil {
		return true
	}
	return l.spliceOut(f, to)
}

// spliceIn fills the direction's pipe. ok is false if no pipe is available.
func (l *loop) spliceIn(c *conn, f *flow, from, to *end) (ok, broken bool) {
	if f.pipe == nil {
		f.pipe = l.pipes.get()
		if f.pipe == nil {
			f.run = 0
			return false, false
		}
		if !to.brief {
			to.brief = true
			_ = rawSetInt(to.fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, l.unsent) // not for unix sockets
		}
	}
	n, errno := rawSplice(from.fd, f.pipe.w, spliceMax)
	switch {
	case errno == unix.EAGAIN: // the pipe is empty here, so the socket has no more data
		from.readable = false
		l.releasePipe(f)
	case errno == unix.EINTR:
	case errno != 0:
		return false, true
	case n == 0:
		from.eof, from.readable = true, false
	default:
		f.pipe.bytes += n
		if n < largeRead {
			f.run = 0 // small messages again: copy them after this one
		}
		l.account(c, f, n)
	}
	return true, false
}

// spliceOut empties the direction's pipe. It returns false if the socket has failed.
func (l *loop) spliceOut(f *flow, to *end) bool {
	for f.pipe.bytes > 0 && to.writable {
		n, errno := rawSplice(f.pipe.r, to.fd, f.pipe.bytes)
		switch {
		case errno == unix.EAGAIN:
			to.writable = false
		case errno == unix.EINTR:
		case errno != 0:
			return false
		default:
			f.pipe.bytes -= n
		}
	}
	if f.pipe.bytes == 0 && f.run < bulkAfter {
		l.releasePipe(f)
	}
	return true
}

// releasePipe returns an empty pipe to the cache.
func (l *loop) releasePipe(f *flow) {
	if f.pipe != nil && f.pipe.bytes == 0 {
		l.pipes.put(f.pipe)
		f.pipe = nil
	}
}
