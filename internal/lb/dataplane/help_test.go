package dataplane

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = 20 * time.Second

// inOrder is a Router that offers its targets in order.
type inOrder struct {
	mu       sync.Mutex
	targets  []*Target
	troubles map[string][]Trouble
}

func routerOf(targets ...*Target) *inOrder { return &inOrder{targets: targets} }

func (r *inOrder) Pick(tried []*Target) *Target {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.targets {
		if !slices.Contains(tried, t) {
			return t
		}
	}
	return nil
}

func (r *inOrder) Alternative(tried []*Target) *Target { return r.Pick(tried) }

func (r *inOrder) Trouble(t *Target, kind Trouble) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.troubles == nil {
		r.troubles = map[string][]Trouble{}
	}
	r.troubles[t.Name] = append(r.troubles[t.Name], kind)
}

func (r *inOrder) had(name string, kind Trouble) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.troubles[name], kind)
}

func (r *inOrder) set(ts ...*Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.targets = ts
}

func listenTCP(tb testing.TB) *net.TCPListener {
	tb.Helper()
	lc := net.ListenConfig{}
	lc.SetMultipathTCP(false)
	ln := must.Get(lc.Listen(tb.Context(), "tcp", "127.0.0.1:0"))(tb)
	tb.Cleanup(func() { _ = ln.Close() })
	return ln.(*net.TCPListener)
}

func targetOf(tb testing.TB, name string, ln net.Listener) *Target {
	tb.Helper()
	return must.Get(NewTarget(name, ln.Addr().(*net.TCPAddr).AddrPort()))(tb)
}

// server handles each connection with handle until the test ends.
func server(tb testing.TB, name string, handle func(*net.TCPConn)) *Target {
	tb.Helper()
	ln := listenTCP(tb)
	serve(tb, ln, handle)
	return targetOf(tb, name, ln)
}

// serve does that for any listener, whose connections must be of the type C.
func serve[C net.Conn](tb testing.TB, ln net.Listener, handle func(C)) {
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer c.Close()
				defer context.AfterFunc(tb.Context(), func() { _ = c.Close() })()
				handle(c.(C))
			})
		}
	})
	tb.Cleanup(func() { _ = ln.Close(); wg.Wait() })
}

func echo(c *net.TCPConn) { _, _ = io.Copy(c, c) }

// mute reads everything, and answers nothing.
func mute(c *net.TCPConn) { _, _ = io.Copy(io.Discard, c) }

// named writes its name, then echoes.
func named(name string) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		hello := make([]byte, len(testHello))
		if _, err := io.ReadFull(c, hello); err != nil || !bytes.Equal(hello, testHello) {
			return
		}
		_, _ = c.Write([]byte(name))
		echo(c)
	}
}

// testHello is a complete ClientHello to readHello.
var testHello = helloOf(100)

func helloOf(body int) []byte {
	msg := append([]byte{typeClientHello, byte(body >> 16), byte(body >> 8), byte(body)}, bytes.Repeat([]byte{7}, body)...)
	return append([]byte{recordHandshake, 3, 1, byte(len(msg) >> 8), byte(len(msg))}, msg...)
}

type plane struct {
	*Engine
	addr string
	halt func() // stops the engine before the end of the test
}

// start runs an engine with a listener of its own until the test ends.
func start(tb testing.TB, cfg Config) *plane {
	tb.Helper()
	if cfg.Loops == 0 {
		cfg.Loops = 2
	}
	e := must.Get(New(cfg))(tb)
	return &plane{e, handTo(tb, e, listenTCP(tb)), runUntilEnd(tb, e)}
}

// handTo gives e the socket of ln, closes ln, and returns the address.
func handTo(tb testing.TB, e *Engine, ln net.Listener) string {
	tb.Helper()
	defer ln.Close()
	must.Do(tb, localnet.Control(ln.(syscall.Conn), func(fd int) error { return listenAtCopy(e, fd) }))
	return ln.Addr().String()
}

func listenAtCopy(e *Engine, fd int) error {
	dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return err
	}
	return e.Listen(dup)
}

// runUntilEnd runs e until the returned function is called, or the test ends.
func runUntilEnd(tb testing.TB, e *Engine) (halt func()) {
	tb.Helper()
	return must.Run(tb, func(ctx context.Context) error {
		err := e.Run(ctx)
		if n := e.Open(); n != 0 {
			tb.Errorf("%d connections open after the end", n)
		}
		return err
	})
}

// inLoop returns the result of f, which it calls in l's goroutine.
func inLoop[T any](l *loop, f func(*loop) T) T {
	got := make(chan T, 1)
	l.post(func(l *loop) { got <- f(l) })
	return <-got
}

// keptBytes returns how much memory the data of l's connections take.
func keptBytes(l *loop) (n int) {
	for _, c := range l.conns {
		n += cap(c.hello) + cap(c.up.pending) + cap(c.down.pending)
	}
	return n
}

func (p *plane) dial(tb testing.TB) *net.TCPConn {
	tb.Helper()
	c := must.Get(net.Dial("tcp", p.addr))(tb)
	tb.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	return c.(*net.TCPConn)
}

// ask sends the hello and returns the name that answers.
func (p *plane) ask(tb testing.TB, c net.Conn, n int) string {
	tb.Helper()
	must.Get(c.Write(testHello))(tb)
	return read(tb, c, n)
}

func read(tb testing.TB, c net.Conn, n int) string {
	tb.Helper()
	buf := make([]byte, n)
	if _, err := io.ReadFull(c, buf); err != nil {
		tb.Fatalf("read %d bytes: %v", n, err)
	}
	return string(buf)
}

// receive ends the test unless want is what arrives next.
func receive(tb testing.TB, c net.Conn, want string) {
	tb.Helper()
	if got := read(tb, c, len(want)); got != want {
		tb.Fatalf("got %q, want %q", got, want)
	}
}

// answeredBy sends the hello, and ends the test unless that name answers.
func answeredBy(tb testing.TB, c net.Conn, name string) {
	tb.Helper()
	must.Get(c.Write(testHello))(tb)
	receive(tb, c, name)
}

// echoed sends text, and ends the test unless it comes back.
func echoed(tb testing.TB, c net.Conn, text string) {
	tb.Helper()
	_, _ = io.WriteString(c, text)
	receive(tb, c, text)
}

// talk sends so many requests to an echo server, each after the answer to the last one.
func talk(tb testing.TB, c net.Conn, turns int) {
	tb.Helper()
	for range turns {
		echoed(tb, c, "x")
	}
}

// ended waits until the connection has ended and returns its error (nil for EOF).
func ended(tb testing.TB, c net.Conn) error {
	tb.Helper()
	_, err := io.Copy(io.Discard, c)
	var ne net.Error
	if errors.As(err, &ne) && ne.Timeout() {
		tb.Fatal("the connection has not ended")
	}
	return err
}

func wantReset(tb testing.TB, c net.Conn) {
	tb.Helper()
	if err := ended(tb, c); !errors.Is(err, syscall.ECONNRESET) {
		tb.Errorf("ended with %v, want a reset", err)
	}
}

func wantEOF(tb testing.TB, c net.Conn) {
	tb.Helper()
	if err := ended(tb, c); err != nil {
		tb.Errorf("ended with %v, want an orderly end", err)
	}
}

func eventually(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	testwait.Until(tb, what, patience, ok)
}

func mustTarget(tb testing.TB, name, addr string) *Target {
	tb.Helper()
	return must.Get(NewTarget(name, netip.MustParseAddrPort(addr)))(tb)
}
