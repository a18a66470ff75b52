package singleton

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

// frozenLock is a lock whose renewals are never answered.
type frozenLock struct{ *leasetest.Memory }

func (l frozenLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h, err := l.Memory.Take(ctx, seen, c)
	return frozenHeld{h}, err
}

type frozenHeld struct{ lease.Held }

func (frozenHeld) Renewal(time.Duration) func(context.Context) error {
	return func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
}

// echoServer sends back each line.
func echoServer(t *testing.T) string {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c); _ = c.Close() }()
		}
	}()
	t.Cleanup(func() { _ = ln.Close(); <-done })
	return ln.Addr().String()
}

const gateMargin = 100 * time.Millisecond

// mustBeOver fails the test if the gate may still be open in this lease.
func mustBeOver(t *testing.T, term *lease.Term) {
	t.Helper()
	if d, _ := term.Deadline(); (lease.Boottime{}).Now() < d-gateMargin {
		t.Error("reset too early")
	}
}

// openGate returns a gate that is closed at the end of the test.
func openGate(t *testing.T) *Gate {
	t.Helper()
	g := must.Get(NewGate("127.0.0.1:0", echoServer(t), gateMargin, nil))(t)
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return g
}

// during calls f in a lease of ttl that is never renewed, and waits until f has returned.
func during(t *testing.T, ttl time.Duration, f func(term *lease.Term)) {
	t.Helper()
	e, err := lease.New(lease.Config{Lock: frozenLock{&leasetest.Memory{}}, Holder: "m1", TTL: ttl, Once: true})
	must.Do(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	led := make(chan struct{}) // Run does not wait for a lead that is stuck
	err = e.Run(ctx, func(_ context.Context, term *lease.Term) error {
		defer close(led)
		defer cancel()
		f(term)
		return nil
	})
	if err != nil && !errors.Is(err, lease.ErrLost) && !errors.Is(err, lease.ErrStuck) {
		t.Errorf("run: %v", err)
	}
	<-led
}

// through opens g and returns a connection through it. If that fails, it returns nil and fails
// the test.
func through(t *testing.T, g *Gate, term *lease.Term) net.Conn {
	t.Helper()
	g.Open(term)
	conn, err := echo(g.Addr().String())
	if err != nil {
		t.Errorf("shut during the term: %v", err)
		return nil
	}
	return conn
}

// connected is during with a connection through g.
func connected(t *testing.T, g *Gate, ttl time.Duration, f func(term *lease.Term, conn net.Conn)) {
	t.Helper()
	during(t, ttl, func(term *lease.Term) {
		if conn := through(t, g, term); conn != nil {
			defer conn.Close()
			f(term, conn)
		}
	})
}

// mustReset waits until conn is reset. It ignores what is echoed until then, because a signal
// takes a moment.
func mustReset(t *testing.T, conn net.Conn) {
	t.Helper()
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, conn); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read: %v, want a reset", err)
	}
}

func TestGate(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	g := openGate(t)
	if _, err := echo(g.Addr().String()); err == nil {
		t.Error("open without a term")
	}
	connected(t, g, shortTTL, func(term *lease.Term, conn net.Conn) {
		// The work ignores the end of its lease, but the gate resets the connection at the
		// deadline.
		mustReset(t, conn)
		mustBeOver(t, term)
		if _, err := echo(g.Addr().String()); err == nil {
			t.Error("open after the deadline")
		}
	})
	g.Shut()
	if _, err := echo(g.Addr().String()); err == nil {
		t.Error("open after it was shut")
	}
}

// A stopped gate forwards nothing late, not even what it had read in time, because the kernel
// kills it.
func TestStoppedGateIsCutAtTheDeadline(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	g := openGate(t)
	connected(t, g, shortTTL, func(term *lease.Term, conn net.Conn) {
		pid := gateProcess(t)
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Error(err)
		}
		if _, err := io.WriteString(conn, "late\n"); err != nil {
			t.Error(err)
		}
		mustReset(t, conn)
		mustBeOver(t, term)
	})
}

// With a later deadline, the gate forwards bytes after the lease. The test above notices that.
func TestAGateWithALaterDeadlineIsOpen(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	g := openGate(t)
	g.margin = -time.Hour
	connected(t, g, shortTTL, func(term *lease.Term, conn net.Conn) {
		deadline, _ := term.Deadline()
		over, stop := lease.Boottime{}.At(deadline)
		defer stop()
		<-over
		if _, err := io.WriteString(conn, "late\n"); err != nil {
			t.Error(err)
		}
		if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || line != "late\n" {
			t.Errorf("it forwards %q, %v", line, err)
		}
	})
}

// If a gate's process is killed during the lease, its connections are reset and it is started
// again. It is not killed together with the work of a supervisor that has died.
func TestGateComesBack(t *testing.T) {
	g := openGate(t)
	connected(t, g, time.Minute, func(_ *lease.Term, conn net.Conn) {
		pid := gateProcess(t)
		if err := process.KillDescendants(t.Context()); err != nil {
			t.Error(err)
		}
		if now := gateProcess(t); now != pid {
			t.Errorf("gate %d did not survive, now %d", pid, now)
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		mustReset(t, conn)
		again, err := echo(g.Addr().String())
		if err != nil {
			t.Errorf("not started again: %v", err)
			return
		}
		_ = again.Close()
	})
}

// A gate whose process cannot be started refuses connections, and can still be opened, shut and
// closed: its listener has not become blocking.
func TestGateThatCannotStart(t *testing.T) {
	g := openGate(t)
	program := filepath.Join(t.TempDir(), "no-program")
	must.Do(t, os.WriteFile(program, []byte("\x00"), 0o755))
	good := g.self
	var said testwait.Log
	g.log = slog.New(slog.NewTextHandler(&said, nil))
	during(t, time.Minute, func(term *lease.Term) {
		for round := 1; round <= 2; round++ {
			g.self = []string{program}
			g.Open(term)
			testwait.For(t, "it to have tried twice", 30*time.Second, func() error {
				if n := strings.Count(said.String(), "is started again"); n < 2*round {
					return fmt.Errorf("%d times in round %d", n, round)
				}
				return nil
			})
			g.Shut()
			if _, err := echo(g.Addr().String()); err == nil {
				t.Error("open though nothing could be started")
			}
		}
		g.self = good
		if conn := through(t, g, term); conn != nil {
			_ = conn.Close()
		}
	})
}

// Data that the target has not read yet is dropped at the end of the lease, even if both sides
// have already closed the connection.
func TestGateTakesBackWhatIsUnderWay(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer ln.Close()
	g := must.Get(NewGate("127.0.0.1:0", ln.Addr().String(), gateMargin, nil))(t)
	defer g.Close()
	const sent = 300 << 10 // more than the target's buffer takes, and little enough for the gate to take the rest
	var got int64
	during(t, shortTTL, func(term *lease.Term) {
		g.Open(term)
		in, err := net.Dial("tcp", g.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		defer in.Close()
		out, err := ln.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		defer out.Close()
		_ = out.(*net.TCPConn).SetReadBuffer(16 << 10)
		if err := out.(*net.TCPConn).CloseWrite(); err != nil { // like an HTTP server that answers 413 and stops reading
			t.Error(err)
		}
		go func() {
			_, _ = in.Write(make([]byte, sent))
			_ = in.(*net.TCPConn).CloseWrite()
		}()
		testwait.For(t, "the gate to end with the term", 20*time.Second, func() error {
			if pids := gates(t); term.Valid() || len(pids) > 0 {
				return fmt.Errorf("%v", pids)
			}
			return nil
		})
		g.Shut() // until the process is reaped, one of its threads may keep the sockets open
		_ = out.SetReadDeadline(time.Now().Add(20 * time.Second))
		var end error
		got, end = io.Copy(io.Discard, out)
		if !errors.Is(end, syscall.ECONNRESET) {
			t.Errorf("the target heard %d bytes and then %v, want a reset", got, end)
		}
	})
}

// gateProcess returns the PID of the only gate process of this test.
func gateProcess(t *testing.T) int {
	t.Helper()
	pids := gates(t)
	if len(pids) != 1 {
		t.Fatalf("gates: %v, want one", pids)
	}
	return pids[0]
}

// gates lists the live gate processes of this test.
func gates(t *testing.T) []int {
	t.Helper()
	children := must.Get(filepath.Glob("/proc/self/task/*/children"))(t)
	var pids []int
	for _, file := range children {
		data, _ := os.ReadFile(file)
		for pid := range strings.FieldsSeq(string(data)) {
			if args, _ := os.ReadFile("/proc/" + pid + "/cmdline"); strings.Contains(string(args), GateArg) {
				pids = append(pids, atoi(t, pid))
			}
		}
	}
	return pids
}

// echo connects, sends a line and reads it back.
func echo(addr string) (net.Conn, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(3 * shortTTL))
	if _, err := io.WriteString(c, "x\n"); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if _, err := bufio.NewReader(c).ReadString('\n'); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func TestGateRefuses(t *testing.T) {
	if _, err := NewGate("127.0.0.1:0", "nowhere", 0, nil); err == nil {
		t.Error("a target without a port")
	}
	if _, err := NewGate("127.0.0.1:notaport", "127.0.0.1:1", 0, nil); err == nil {
		t.Error("a bad listen address")
	}
}
