package dataplane

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Everything that happens between two turns of the loop reaches it together in the next turn.
// These tests stop the loop while something happens.

// hold stops the loop until the returned function is called, which may make the loop call a
// function first.
func hold(l *loop) (release func(first ...func())) {
	gate, in := make(chan []func()), make(chan struct{})
	l.post(func(*loop) {
		close(in)
		for _, f := range <-gate {
			f()
		}
	})
	<-in
	return func(first ...func()) { gate <- first }
}

// arrived waits until fd has n bytes to read.
func arrived(t *testing.T, fd int32, n int) {
	t.Helper()
	eventually(t, fmt.Sprint(n, " bytes to arrive"), func() bool {
		got, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ)
		return err == nil && got >= n
	})
}

// peerEnded waits until fd's peer has closed its side.
func peerEnded(t *testing.T, fd int32) {
	t.Helper()
	eventually(t, "the peer's end", func() bool {
		p := []unix.PollFd{{Fd: fd, Events: unix.POLLRDHUP}}
		n, err := unix.Poll(p, 0)
		return n == 1 && err == nil
	})
}

func TestManyPlainBytesAtOnce(t *testing.T) {
	for _, size := range []int{MaxHello - 1, MaxHello, MaxHello + 1, 60_000} {
		s := server(t, "a", func(c *net.TCPConn) {
			if _, err := io.CopyN(io.Discard, c, int64(size)); err == nil {
				_, _ = c.Write([]byte("ok"))
			}
			_, _ = io.Copy(io.Discard, c)
		})
		p := start(t, Config{Router: routerOf(s), Hello: true, ReplayPlain: true, Loops: 1})
		c := p.dial(t)
		eventually(t, "the connection", func() bool { return p.Open() == 1 })
		release := hold(p.loops[0])
		_, _ = c.Write(bytes.Repeat([]byte("G"), size))
		arrived(t, p.loops[0].conns[0].client.fd, min(size, MaxHello+1))
		release()
		receive(t, c, "ok")
	}
}

func TestNewsOfOneBackendIsNotTheNextOnes(t *testing.T) {
	end := make(chan struct{})
	cut := server(t, "cut", func(c *net.TCPConn) {
		_, _ = io.CopyN(io.Discard, c, int64(len(testHello)))
		<-end
	})
	r := routerOf(cut)
	p := start(t, Config{Router: r, Hello: true, Loops: 1, ReplayAfter: time.Hour, AnswerTimeout: time.Hour})
	c := p.dial(t)
	_, _ = c.Write(testHello)
	eventually(t, "the hello to arrive", func() bool { return cut.Stats().BytesUp > 0 })
	release := hold(p.loops[0])
	r.set(server(t, "good", named("good")))
	p.Cut(cut)
	close(end)
	peerEnded(t, p.loops[0].conns[0].back.fd)
	release()
	receive(t, c, "good")
	echoed(t, c, "more")
}

// silent waits until the loop has a client that has been silent for long.
func silent(t *testing.T, l *loop) {
	t.Helper()
	eventually(t, "a client that has been silent for long", func() bool {
		return inLoop(l, func(l *loop) bool {
			first := l.helloQ.head
			return first != nil && l.now-(first.deadline-l.helloQ.after) > silentMS
		})
	})
}

func TestOneWhoHasJustSpokenMakesNoRoom(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "good", named("good"))), Hello: true, Loops: 1, MaxConns: 1})
	c := p.dial(t)
	silent(t, p.loops[0])
	release := hold(p.loops[0])
	_, _ = c.Write(testHello)
	arrived(t, p.loops[0].conns[0].client.fd, len(testHello))
	p.dial(t)
	release()
	receive(t, c, "good")
}

// If a server answers and closes without reading the rest, its answer arrives, even if this
// happens between our read from it and our write to it.
func TestLastWordsBeforeAReset(t *testing.T) {
	answer, gone := make(chan struct{}), make(chan struct{})
	s := server(t, "a", func(c *net.TCPConn) {
		_, _ = io.CopyN(io.Discard, c, 1)
		<-answer
		_, _ = c.Write([]byte("answer"))
		_ = c.Close() // with unread bytes, so a reset follows the answer
		close(gone)
	})
	p := start(t, Config{Router: routerOf(s), Loops: 1})
	c := p.dial(t)
	for i, word := range []string{"x", "unread"} {
		_, _ = io.WriteString(c, word)
		eventually(t, word, func() bool { return s.Stats().BytesUp == int64(1+i*6) })
	}
	release := hold(p.loops[0])
	one := p.loops[0].conns[0]
	_, _ = c.Write([]byte("z"))
	arrived(t, one.client.fd, 1)
	close(answer)
	<-gone
	peerEnded(t, one.back.fd)
	release(func() {
		one.client.readable = true // epoll has reported only z
		p.loops[0].stream(one)
	})
	receive(t, c, "answer")
	wantReset(t, c) // since the server did not end in order
}

// If a client's connection is closed because it is quiet, the client notices at once, not only
// after the loop has served the others.
func TestQuietOnesEndAtOnce(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 1})
	c := p.dial(t)
	talk(t, c, openingTurns)
	others := make(chan struct{})
	defer close(others)
	eventually(t, "the quiet one to be closed", func() bool {
		release := hold(p.loops[0])
		n := make(chan int)
		go func() { n <- p.CloseQuiet(nil, 1, 200*time.Millisecond) }()
		eventually(t, "the order to arrive", func() bool {
			p.loops[0].mu.Lock()
			defer p.loops[0].mu.Unlock()
			return len(p.loops[0].mail) == 1
		})
		done := make(chan struct{})
		p.loops[0].post(func(l *loop) {
			if len(l.free) > 0 {
				close(done)
				<-others
			}
		})
		release()
		return <-n == 1
	})
	wantEOF(t, c)
}

// A client is not refused because its own failed attempts still use file descriptors.
func TestFailedTriesTakeNoDescriptors(t *testing.T) {
	r := afterGone(t, 30, server(t, "last", named("last")))
	p := start(t, Config{Router: r, Hello: true, Loops: 1, MaxConns: 100})
	c := p.dial(t)
	eventually(t, "the connection", func() bool { return p.Open() == 1 })
	limitFiles(t, dup(t)+10)
	_, _ = c.Write(testHello)
	receive(t, c, "last")
}

// Without a reserved file descriptor no connection could be refused, and new ones would wait
// for ever.
func TestLostReserveComesBack(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "a", echo)), Hello: true, Loops: 1, MaxConns: 100, HelloTimeout: time.Hour})
	p.dial(t)
	l := p.loops[0]
	silent(t, l)
	release := hold(l)
	newcomer := p.dial(t)
	release(func() {
		rawClose(l.reserve)
		l.reserve = -1
		free := dup(t)
		for free <= int(l.conns[0].client.fd) {
			free = dup(t)
		}
		limitFiles(t, free)
	})
	wantReset(t, newcomer)
	if s := p.Stats(); s.SilentDropped != 1 || s.Shed != 1 {
		t.Errorf("%+v: want a silent one dropped, and one shed", s)
	}
}

func dup(t *testing.T) int {
	t.Helper()
	fd, err := unix.FcntlInt(0, unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		t.Error(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	return fd
}

// limitFiles forbids file descriptors of n and more until the test ends.
func limitFiles(t *testing.T, n int) {
	t.Helper()
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
		t.Error(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: uint64(n), Max: old.Max}); err != nil {
		t.Error(err)
	}
	t.Cleanup(func() {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
			t.Error(err)
		}
	})
}

func TestConnectionsEndWithTheEngine(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "a", echo))})
	c := p.dial(t)
	echoed(t, c, "x")
	p.halt()
	wantReset(t, c)
}

// A socket that epoll cannot watch is closed, because it would never be served.
func TestUnwatchedConnectionIsEnded(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "a", echo)), Loops: 1})
	c := p.dial(t)
	echoed(t, c, "x")
	l := p.loops[0]
	hold(l)(func() {
		one := l.conns[0]
		l.watch(one.client.fd, one, sideClient) // fails: it is registered already
	})
	wantReset(t, c)
}

// If a client has gone, its connection is closed without waiting for the backend's answer.
func TestClientThatLeavesBeforeTheAnswer(t *testing.T) {
	s := server(t, "mute", mute)
	p := start(t, Config{Router: routerOf(s), Hello: true, ReplayAfter: time.Hour, AnswerTimeout: time.Hour})
	c := p.dial(t)
	_, _ = c.Write(testHello)
	eventually(t, "the hello to arrive", func() bool { return s.Stats().BytesUp > 0 })
	_ = c.SetLinger(0)
	_ = c.Close()
	eventually(t, "the connection to end", func() bool { return p.Open() == 0 })
}
