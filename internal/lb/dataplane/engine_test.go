package dataplane

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

func TestPlainEcho(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "a", echo))})
	c := p.dial(t)
	for _, msg := range []string{"x", "hello", string(bytes.Repeat([]byte("y"), 200_000))} {
		go func() { _, _ = io.WriteString(c, msg) }()
		if got := read(t, c, len(msg)); got != msg {
			t.Fatalf("got %d bytes that differ", len(got))
		}
	}
}

// The server answers with the digest of everything that it received, after the client's
// half-close.
func TestHalfCloseBothSizes(t *testing.T) {
	digest := server(t, "digest", func(c *net.TCPConn) {
		h := sha256.New()
		_, _ = io.Copy(h, c)
		_, _ = c.Write(h.Sum(nil))
	})
	for _, hello := range []bool{false, true} {
		p := start(t, Config{Router: routerOf(digest), Hello: hello})
		for _, n := range []int{1, 1000, 65536, 300_000, 8 << 20} {
			data := make([]byte, n)
			for i := range data {
				data[i] = byte(rand.Uint32())
			}
			data[0] = 'G' // not TLS
			c := p.dial(t)
			go func() {
				_, _ = c.Write(data)
				_ = c.CloseWrite()
			}()
			want := sha256.Sum256(data)
			if got := read(t, c, sha256.Size); got != string(want[:]) {
				t.Fatalf("hello mode %v, %d bytes: wrong digest", hello, n)
			}
			if err := ended(t, c); err != nil {
				t.Fatalf("hello mode %v, %d bytes: end: %v", hello, n, err)
			}
		}
		eventually(t, "all connections to end", func() bool { return p.Open() == 0 })
	}
}

// The server speaks first and sends a lot, which is spliced.
func TestServerFirstBulk(t *testing.T) {
	const n = 32 << 20
	source := server(t, "source", func(c *net.TCPConn) {
		block := bytes.Repeat([]byte("0123456789abcdef"), 1<<12)
		for sent := 0; sent < n; sent += len(block) {
			if _, err := c.Write(block); err != nil {
				return
			}
		}
	})
	p := start(t, Config{Router: routerOf(source), MaxPipes: 2})
	var wg sync.WaitGroup
	for range 4 { // more than there are pipes
		c := p.dial(t)
		wg.Go(func() {
			h := sha256.New()
			got, err := io.Copy(h, c)
			want := sha256.Sum256(bytes.Repeat([]byte("0123456789abcdef"), n/16))
			if err != nil || got != n || !bytes.Equal(h.Sum(nil), want[:]) {
				t.Errorf("got %d bytes, %v", got, err)
			}
		})
	}
	wg.Wait()
	if s := source.Stats(); s.BytesDown != 4*n {
		t.Errorf("counted %d bytes down, want %d", s.BytesDown, 4*n)
	}
}

func TestSlowReaderIsBounded(t *testing.T) {
	var sent atomic.Int64
	flood := server(t, "flood", func(c *net.TCPConn) {
		block := make([]byte, 1<<16)
		for {
			n, err := c.Write(block)
			sent.Add(int64(n))
			if err != nil {
				return
			}
		}
	})
	p := start(t, Config{Router: routerOf(flood), Loops: 1})
	c := p.dial(t)
	read(t, c, 1)
	last := int64(-1)
	eventually(t, "the flood to stand still", func() bool {
		before := last
		last = sent.Load()
		return last == before && last > 0
	})
	if last > 48<<20 {
		t.Errorf("took %d MiB from the server for a client that does not read", last>>20)
	}
	release := hold(p.loops[0])
	unsent, err := unix.IoctlGetInt(int(p.loops[0].conns[0].client.fd), unix.SIOCOUTQNSD)
	release()
	if err != nil || unsent > 2*maxUnsent {
		t.Errorf("%d KiB wait in the client's socket, %v; want little more than %d", unsent>>10, err, maxUnsent>>10)
	}
}

func TestResetIsPassedOn(t *testing.T) {
	served := make(chan *net.TCPConn, 1)
	p := start(t, Config{Router: &inOrder{targets: []*Target{server(t, "a", func(c *net.TCPConn) {
		served <- c
		_, _ = io.Copy(io.Discard, c)
	})}}})
	c := p.dial(t)
	_, _ = c.Write([]byte("x"))
	s := <-served
	_ = s.SetLinger(0)
	_ = s.Close()
	wantReset(t, c)
}

func TestCutResetsAndMovesUnanswered(t *testing.T) {
	a := server(t, "a", func(c *net.TCPConn) {
		buf := make([]byte, len(testHello))
		_, _ = io.ReadFull(c, buf)
		if buf[len(buf)-1] == 7 {
			_, _ = c.Write([]byte("a"))
		}
		_, _ = io.Copy(io.Discard, c)
	})
	b := server(t, "b", func(c *net.TCPConn) {
		_, _ = c.Read(make([]byte, 1))
		_, _ = c.Write([]byte("b"))
		_, _ = io.Copy(io.Discard, c)
	})
	r := routerOf(a, b)
	p := start(t, Config{Router: r, Hello: true, ReplayAfter: time.Hour, AnswerTimeout: time.Hour})
	old := p.dial(t)
	answeredBy(t, old, "a")
	ignored := slices.Clone(testHello)
	ignored[len(ignored)-1] = 0
	waiting := p.dial(t)
	_, _ = waiting.Write(ignored)
	eventually(t, "the second to be at a", func() bool { return a.Active() == 2 })
	r.set(b)
	p.Cut(a)
	wantReset(t, old)
	receive(t, waiting, "b")
}

func TestCloseQuietTakesTheLongestQuiet(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 1})
	var conns []*net.TCPConn
	for range 4 {
		c := p.dial(t)
		talk(t, c, openingTurns)
		conns = append(conns, c)
	}
	if n := p.CloseQuiet(nil, 2, time.Hour); n != 0 {
		t.Errorf("closed %d that were not quiet for an hour", n)
	}
	left := 2 // they may become quiet one by one
	eventually(t, "two quiet ones", func() bool { left -= p.CloseQuiet(nil, left, 100*time.Millisecond); return left == 0 })
	eventually(t, "two to be left", func() bool { return a.Active() == 2 })
	for _, c := range conns[:2] {
		wantEOF(t, c)
	}
	for _, c := range conns[2:] {
		echoed(t, c, "y")
	}
}

// Later connections are neither closed nor counted.
func TestCloseOlderLeavesNewcomersAlone(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 2})
	old := p.dial(t)
	talk(t, old, openingTurns)
	asked := p.dial(t) // is waiting for an answer
	echoed(t, asked, "x")
	now := time.Now()
	eventually(t, "another tick", func() bool { return time.Since(now) > 2*tickMS*time.Millisecond })
	fresh := p.dial(t)
	talk(t, fresh, openingTurns)
	if left := p.CloseOlder(now, time.Hour); left != 2 {
		t.Errorf("%d old ones, want 2", left)
	}
	eventually(t, "the quiet old one to end", func() bool { return p.CloseOlder(now, 100*time.Millisecond) == 1 })
	wantEOF(t, old)
	for _, c := range []*net.TCPConn{asked, fresh} {
		echoed(t, c, "y")
	}
	_ = asked.Close()
	eventually(t, "no old one to be left", func() bool { return p.CloseOlder(now, time.Hour) == 0 })
}

// Closed one at a time, all connections end, whichever loop serves them.
func TestCloseQuietComesToEveryLoop(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 3})
	for range 12 { // the loops have equal numbers of them
		talk(t, p.dial(t), openingTurns)
	}
	eventually(t, "all to be closed", func() bool { p.CloseQuiet(nil, 1, 100*time.Millisecond); return a.Active() == 0 })
}

// A young connection is not moved, but it is closed when all are to end.
func TestCloseQuietMovesOnlyOldConnections(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 1, MoveAfter: time.Hour})
	for range 2 {
		talk(t, p.dial(t), openingTurns)
	}
	p.call(func(l *loop) {
		for _, c := range l.conns {
			c.rhythm, c.up.last, c.down.last = 600, l.tick()-11, l.tick()-11
		}
		l.conns[0].born -= int32(time.Hour.Milliseconds() / tickMS)
	})
	if n := p.CloseQuiet(a, 2, time.Second); n != 1 {
		t.Errorf("%d were moved, want the old one", n)
	}
	if n := p.CloseQuiet(nil, 2, time.Second); n != 1 {
		t.Errorf("%d were closed, want the young one", n)
	}
}

// The connections of clients with a rhythm are closed in the middle of a pause, not when the
// next request is due, although they have been quiet longest then.
func TestCloseQuietKeepsOutOfTheRhythm(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 1})
	conns := map[string]*net.TCPConn{}
	slots := map[string]uint32{}
	for i, name := range []string{"due", "just answered", "stopped speaking", "never paused"} {
		c := p.dial(t)
		talk(t, c, openingTurns)
		conns[name], slots[name] = c, uint32(i)
	}
	// As if minutes had passed, in ticks.
	quiet := func(l *loop, name string, quiet, rhythm int32) {
		c := l.conns[slots[name]]
		c.rhythm, c.up.last, c.down.last = rhythm, l.tick()-quiet, l.tick()-quiet
	}
	p.call(func(l *loop) {
		quiet(l, "due", 29, 30)
		quiet(l, "just answered", 11, 30)
		quiet(l, "stopped speaking", 600, 30)
		quiet(l, "never paused", 12, 0)
		var order []string
		for _, c := range l.quietest(nil, 4, time.Second) {
			for name, slot := range slots {
				if slot == c.slot {
					order = append(order, name)
				}
			}
		}
		if got := strings.Join(order, ", "); got != "stopped speaking, just answered, never paused" {
			t.Errorf("order: %s", got)
		}
		// A connection is not closed if its client has sent something that we have not read
		// yet.
		l.conns[slots["stopped speaking"]].client.readable = false
	})
	if n := p.CloseQuiet(nil, 4, time.Second); n != 3 {
		t.Errorf("%d ended, want 3", n)
	}
	echoed(t, conns["due"], "y")
}

// Only the client's own pauses make its rhythm.
func TestRhythmIsLearned(t *testing.T) {
	a := server(t, "a", echo)
	p := start(t, Config{Router: routerOf(a), Loops: 1})
	c := p.dial(t)
	rhythm := func() int32 { return inLoop(p.loops[0], func(l *loop) int32 { return l.conns[0].rhythm }) }
	talk(t, c, 2)
	if n := rhythm(); n != 0 {
		t.Errorf("rhythm %d after no pause", n)
	}
	p.call(func(l *loop) { l.conns[0].up.last -= 70; l.conns[0].down.last -= 70 })
	talk(t, c, 1)
	if n := rhythm(); n < 70 || n > 100 {
		t.Errorf("rhythm %d after a pause of 70 ticks", n)
	}
}

// While a backend takes long to answer, its connection is as quiet as after an answer.
func TestCloseQuietSparesOpenRequests(t *testing.T) {
	answerX := func(c *net.TCPConn) {
		b := make([]byte, 1)
		for {
			if _, err := c.Read(b); err != nil {
				return
			}
			if b[0] == 'x' { // an answer; "?" gets none
				_, _ = c.Write(b)
			}
		}
	}
	a := server(t, "a", answerX)
	p := start(t, Config{Router: routerOf(a), Loops: 1})
	asking, young, idle := p.dial(t), p.dial(t), p.dial(t)
	talk(t, asking, openingTurns)
	_, _ = asking.Write([]byte("?"))
	talk(t, young, openingTurns-1) // the last bytes may be a session ticket
	talk(t, idle, openingTurns)
	eventually(t, "the idle one to be closed", func() bool { return p.CloseQuiet(nil, 3, 200*time.Millisecond) == 1 })
	wantEOF(t, idle)
	if n := p.CloseQuiet(nil, 3, 200*time.Millisecond); n != 0 {
		t.Errorf("closed %d with a request open", n)
	}
	talk(t, asking, 1)
	talk(t, young, 1)
}

func TestUnixBackend(t *testing.T) {
	target := unixServer(t, func(c *net.UnixConn) { _, _ = io.Copy(c, c) })
	p := start(t, Config{Router: routerOf(target)})
	c := p.dial(t)
	msg := bytes.Repeat([]byte("u"), 2<<20)
	go func() { _, _ = c.Write(msg); _ = c.CloseWrite() }()
	if got := read(t, c, len(msg)); got != string(msg) {
		t.Error("bytes differ")
	}
	wantEOF(t, c)
}

func TestStopAcceptingKeepsConnections(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "a", echo))})
	c := p.dial(t)
	echoed(t, c, "x")
	p.StopAccepting()
	if _, err := net.Dial("tcp", p.addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("new connection: %v, want refused", err)
	}
	echoed(t, c, "y")
}

// Two engines share a listener, as a process and its successor do, and one stops accepting. If
// the kernel has told only that one about a new connection, it must not wait until the next one
// arrives.
func TestStopAcceptingLosesNoNewcomer(t *testing.T) {
	good := server(t, "a", echo)
	cfg := Config{Router: routerOf(good)}
	for range 150 {
		stays := start(t, cfg)
		leaves, done := startBeside(t, stays, cfg)
		stop := make(chan struct{})
		go func() { <-stop; leaves.StopAccepting() }()
		for i := range 12 { // one after the other, so that no later connection wakes the loops
			if i == 3 {
				close(stop)
			}
			c := stays.dial(t)
			echoed(t, c, "x")
			_ = c.Close()
		}
		done()
		stays.halt()
	}
}

// startBeside runs a second engine on p's listener.
func startBeside(t *testing.T, p *plane, cfg Config) (*Engine, func()) {
	t.Helper()
	e := must.Get(New(cfg))(t)
	must.Do(t, listenAtCopy(e, int(p.listenerFDs()[0])))
	return e, runUntilEnd(t, e)
}

func TestIPv6(t *testing.T) {
	ln := must.Get(net.Listen("tcp", "[::1]:0"))(t)
	serve(t, ln, echo)
	p := start(t, Config{Router: routerOf(targetOf(t, "six", ln))})
	c := p.dial(t)
	echoed(t, c, "six")
	_ = c.CloseWrite()
	wantEOF(t, c)
}

func TestNewRefuses(t *testing.T) {
	for want, cfg := range map[string]Config{
		"router: missing":      {},
		"hello timeout":        {Router: &inOrder{}, HelloTimeout: -1},
		"replay after":         {Router: &inOrder{}, ReplayAfter: -1},
		"answer timeout":       {Router: &inOrder{}, AnswerTimeout: 1},
		"dead after":           {Router: &inOrder{}, DeadAfter: 1},
		"replay budget":        {Router: &inOrder{}, ReplayBudget: 2},
		"loops":                {Router: &inOrder{}, Loops: 1000},
		"max conns -1":         {Router: &inOrder{}, MaxConns: -1},
		"max conns per client": {Router: &inOrder{}, MaxConnsPerClient: -1},
		"max pipes":            {Router: &inOrder{}, MaxPipes: -1},
		"hello memory":         {Router: &inOrder{}, HelloMemory: 1000},
		"needs hello mode":     {Router: &inOrder{}, ReplayPlain: true},
		"limit of open files":  {Router: &inOrder{}, ReservedFDs: 1 << 30},
	} {
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := NewTarget("x", netip.AddrPort{}); err == nil {
		t.Error("a target without an address")
	}
	for _, path := range []string{"", strings.Repeat("x", 200)} {
		if _, err := NewUnixTarget("x", path); err == nil {
			t.Errorf("a unix target at %q", path)
		}
	}
}

// A machine's clock is often set soon after the start. That must not change how long a backend seems
// to have been silent.
func TestHeardDoesNotDependOnTheClock(t *testing.T) {
	target := &Target{per: make([]targetCounters, maxLoops)}
	target.of(0).heard.Store(1)
	if at := target.Heard().String(); !strings.Contains(at, " m=") {
		t.Errorf("%s has no monotonic clock reading", at)
	}
}

func TestClientLimitKeys(t *testing.T) {
	key := func(s string) uint64 { return limitKey(netip.MustParseAddr(s)) }
	if key("2001:db8::1") != key("2001:db8::ffff") || key("2001:db8::1") == key("2001:db8:0:1::1") {
		t.Error("IPv6 clients are told apart by their /64")
	}
	if key("10.0.0.1") == key("10.0.0.2") {
		t.Error("IPv4 clients are told apart by their address")
	}
}
