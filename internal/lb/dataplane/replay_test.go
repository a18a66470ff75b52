package dataplane

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

func TestHelloIsReplayedAfter(t *testing.T) {
	refused := targetOf(t, "bad", listenAndClose(t))
	for name, bad := range map[string]*Target{
		"refusal":               refused,
		"reset":                 server(t, "bad", func(c *net.TCPConn) { _ = c.SetLinger(0) }),
		"end":                   server(t, "bad", func(c *net.TCPConn) {}),
		"reset after the hello": server(t, "bad", func(c *net.TCPConn) { _, _ = c.Read(make([]byte, 10)); _ = c.SetLinger(0) }),
		"silence":               server(t, "bad", mute),
		"a full backlog":        fullBacklog(t),
	} {
		t.Run(name, func(t *testing.T) {
			r := routerOf(bad, server(t, "good", named("good")))
			p := start(t, Config{Router: r, Hello: true, ReplayAfter: 50 * time.Millisecond})
			for range 5 {
				c := p.dial(t)
				answeredBy(t, c, "good")
				// Everything after the hello reaches the working backend once.
				echoed(t, c, "more")
			}
			if s := bad.Stats(); s.Active != 0 || s.Failed+s.Replayed == 0 {
				t.Errorf("stats of the bad one: %+v", s)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if len(r.troubles["bad"]) == 0 {
				t.Error("no trouble told")
			}
		})
	}
}

func listenAndClose(t *testing.T) net.Listener {
	ln := listenTCP(t)
	_ = ln.Close()
	return ln
}

// fullBacklog returns a target that does not accept, and whose kernel drops SYNs because its
// queue is full.
func fullBacklog(t *testing.T) *Target {
	fd := must.Get(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))(t)
	t.Cleanup(func() { _ = unix.Close(fd) })
	must.Do(t, errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, 0)))
	sa, _ := unix.Getsockname(fd)
	addr := fmt.Sprintf("127.0.0.1:%d", sa.(*unix.SockaddrInet4).Port)
	for range 2 {
		c, err := net.DialTimeout("tcp", addr, 200*time.Millisecond)
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	return mustTarget(t, "bad", addr)
}

func TestPlainIsNotReplayed(t *testing.T) {
	silent := server(t, "silent", mute)
	good := server(t, "good", echo)
	p := start(t, Config{Router: routerOf(silent, good), Hello: true, ReplayAfter: 10 * time.Millisecond})
	c := p.dial(t)
	_, _ = c.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
	eventually(t, "the silent one to get it", func() bool { return silent.Stats().BytesUp > 0 || p.Stats().NotTLS > 0 })
	_ = c.CloseWrite()
	wantEOF(t, c)
	if n := good.Stats().Total; n != 0 {
		t.Errorf("the other backend got %d connections", n)
	}
}

func TestReplayPlain(t *testing.T) {
	silent := server(t, "silent", mute)
	p := start(t, Config{
		Router: routerOf(silent, server(t, "good", echo)),
		Hello:  true, ReplayPlain: true, ReplayAfter: 10 * time.Millisecond,
	})
	c := p.dial(t)
	echoed(t, c, "PING")
}

// Bytes after the ClientHello (early data) reach only the backend that answered. The silent
// backend first reads everything that was sent to it, because the reset would discard unread
// data and so hide a mistake.
func TestEarlyDataIsNotReplayed(t *testing.T) {
	var mu sync.Mutex
	var got []byte
	bad := server(t, "bad", func(c *net.TCPConn) {
		buf := make([]byte, 4096)
		for {
			n, err := c.Read(buf)
			mu.Lock()
			got = append(got, buf[:n]...)
			mu.Unlock()
			if err != nil {
				return
			}
		}
	})
	good := server(t, "good", named("good"))
	r := routerOf(bad, good)
	p := start(t, Config{Router: r, Hello: true, ReplayAfter: time.Hour, AnswerTimeout: time.Hour})
	c := p.dial(t)
	_, _ = c.Write(append(append([]byte{}, testHello...), "early"...))
	arrived := func() int { mu.Lock(); defer mu.Unlock(); return len(got) }
	eventually(t, "the silent one to get the hello", func() bool { return arrived() >= len(testHello) })
	// The client may send more before it has an answer. That stays in the kernel, because the
	// loop reads only the hello.
	_, _ = c.Write([]byte(" birds"))
	passed := func() uint64 { return p.loops[0].beats.Load() + p.loops[1].beats.Load() }
	begin := passed()
	eventually(t, "the loops to have turned", func() bool { return passed() > begin+4 })
	r.set(good)
	p.Cut(bad)
	receive(t, c, "good")
	receive(t, c, "early birds")
	mu.Lock()
	defer mu.Unlock()
	if !bytes.Equal(got, testHello) {
		t.Errorf("the silent one got %d bytes, want the %d of the hello: %.200q", len(got), len(testHello), got)
	}
}

// The same if the connection goes to another backend because of the silence, at any moment.
func TestEarlyDataIsNotReplayedAfterSilence(t *testing.T) {
	var mu sync.Mutex
	var heard [][]byte
	bad := server(t, "bad", func(c *net.TCPConn) {
		all, _ := io.ReadAll(c)
		mu.Lock()
		heard = append(heard, all)
		mu.Unlock()
	})
	p := start(t, Config{Router: routerOf(bad, server(t, "good", named("good"))), Hello: true, ReplayAfter: 5 * time.Millisecond})
	const n = 50
	for range n {
		c := p.dial(t)
		_, _ = c.Write(append(append([]byte{}, testHello...), "early"...))
		receive(t, c, "good")
		receive(t, c, "early")
	}
	if s := bad.Stats(); s.Replayed != n || s.BytesUp > n*int64(len(testHello)) {
		t.Errorf("sent to the silent one: %+v", s)
	}
	mu.Lock()
	defer mu.Unlock()
	for _, h := range heard {
		if !bytes.HasPrefix(testHello, h) {
			t.Errorf("the silent one got %.200q", h)
		}
	}
}

// However much a client sends before it has an answer, at most MaxHello bytes of it are kept,
// and none once there is an answer.
func TestWhatIsKeptIsBounded(t *testing.T) {
	answer := make(chan struct{})
	slow := server(t, "slow", func(c *net.TCPConn) {
		_, _ = io.ReadFull(c, make([]byte, len(testHello)))
		<-answer
		_, _ = c.Write([]byte("slow"))
		_, _ = io.Copy(io.Discard, c)
	})
	p := start(t, Config{Router: routerOf(slow), Hello: true, Loops: 1, AnswerTimeout: time.Hour})
	c := p.dial(t)
	_, _ = c.Write(append(append([]byte{}, testHello...), make([]byte, 128<<10)...))
	eventually(t, "the hello to have passed", func() bool { return slow.Stats().BytesUp == int64(len(testHello)) })
	if n := inLoop(p.loops[0], keptBytes); n < len(testHello) || n > MaxHello+1 {
		t.Errorf("%d bytes are kept, want at most %d", n, MaxHello+1)
	}
	close(answer)
	receive(t, c, "slow")
	eventually(t, "the rest to have passed", func() bool { return slow.Stats().BytesUp == int64(len(testHello)+128<<10) })
	if n := inLoop(p.loops[0], keptBytes); n != 0 {
		t.Errorf("%d bytes are kept after the answer", n)
	}
}

func TestNoBackendLeft(t *testing.T) {
	p := start(t, Config{Router: routerOf(targetOf(t, "x", listenAndClose(t))), Hello: true})
	c := p.dial(t)
	_, _ = c.Write(testHello)
	wantReset(t, c)
	if s := p.Stats(); s.NoBackend != 1 {
		t.Errorf("stats: %+v", s)
	}
}

func TestLastBackendMayTakeLonger(t *testing.T) {
	wait := make(chan struct{})
	slow := server(t, "slow", func(c *net.TCPConn) {
		_, _ = io.ReadFull(c, make([]byte, len(testHello)))
		<-wait
		_, _ = c.Write([]byte("slow"))
	})
	r := routerOf(slow)
	p := start(t, Config{Router: r, Hello: true, ReplayAfter: 10 * time.Millisecond})
	c := p.dial(t)
	_, _ = c.Write(testHello)
	eventually(t, "the trouble to be told", func() bool { return r.had("slow", Silent) })
	close(wait)
	receive(t, c, "slow")
}

// A slow backend is given up for others, but gets more time if they all fail.
func TestSlowOneIsBetterThanNone(t *testing.T) {
	r := &inOrder{}
	slow := server(t, "slow", func(c *net.TCPConn) {
		_, _ = io.ReadFull(c, make([]byte, len(testHello)))
		if r.had("y", Refused) {
			_, _ = c.Write([]byte("slow"))
		}
		_, _ = io.Copy(io.Discard, c)
	})
	r.set(slow, targetOf(t, "x", listenAndClose(t)), targetOf(t, "y", listenAndClose(t)))
	p := start(t, Config{Router: r, Hello: true, ReplayAfter: 50 * time.Millisecond})
	answeredBy(t, p.dial(t), "slow")
	if s := p.Stats(); s.NoBackend != 0 || s.Replays != 1 || s.Retries != 2 {
		t.Errorf("stats %+v", s)
	}
}

// A connection stays with a slow backend while the others are slow, too.
func TestNoReplayToASlowBackend(t *testing.T) {
	a, b, quick := server(t, "a", mute), server(t, "b", named("slow")), server(t, "quick", named("fast"))
	b.slowUntil(time.Now().Add(time.Hour))
	r := routerOf(a, b)
	p := start(t, Config{Router: r, Hello: true, ReplayAfter: 20 * time.Millisecond, AnswerTimeout: 20 * time.Millisecond})
	_, _ = p.dial(t).Write(testHello)
	eventually(t, "the connection to time out", func() bool { return p.Stats().NoAnswer == 1 })
	if a.slow.Load() == 0 || b.Stats().Total != 0 {
		t.Errorf("a was slow: %v; b: %+v", a.slow.Load() != 0, b.Stats())
	}

	p = start(t, Config{Router: r, Hello: true, ReplayAfter: 20 * time.Millisecond})
	r.set(a, b, quick)
	if got := p.ask(t, p.dial(t), 4); got != "fast" || b.Stats().Total != 0 {
		t.Errorf("answered by %q; b: %+v", got, b.Stats())
	}
	r.set(fullBacklog(t), b)
	if got := p.ask(t, p.dial(t), 4); got != "slow" {
		t.Errorf("one that does not even accept is left for %q", got)
	}
}

func TestReplayWhenAnotherIsNoLongerSlow(t *testing.T) {
	a, b := server(t, "a", mute), server(t, "b", named("good"))
	const after = 50 * time.Millisecond
	p := start(t, Config{Router: routerOf(a, b), Hello: true, ReplayAfter: after})
	b.slowUntil(time.Now().Add(slowTries * after))
	answeredBy(t, p.dial(t), "good")
}

func TestReplayBudget(t *testing.T) {
	bad := server(t, "bad", mute)
	good := server(t, "good", named("good"))
	r := routerOf(bad, good)
	p := start(t, Config{Router: r, Hello: true, Loops: 1, ReplayAfter: 20 * time.Millisecond, ReplayBudget: 0.01})
	const n = 200 // more than the burst
	for range n {
		_, _ = p.dial(t).Write(testHello)
	}
	eventually(t, "the budget to end", func() bool { return p.Stats().ReplayDenied > 0 })
	if got := p.Stats().Replays; got < replayBurst {
		t.Errorf("%d replays, want the burst", got)
	}
	// Leaving an ejected backend needs no budget.
	r.set(good)
	p.Cut(bad)
	eventually(t, "all to be answered by the good one", func() bool { return good.Stats().BytesDown == 4*n })
}
