package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/failover/witness"
	"github.com/hactl/hactl/test/testwait"
)

// machine is a kubelet behind a network that can fail.
type machine struct {
	*Prober
	ctx                 context.Context
	address             string
	off, closed, frozen atomic.Bool
	stranger            atomic.Bool
	handshakes          atomic.Int32
	tb                  testing.TB
}

type lossy struct {
	net.Conn
	m *machine
}

func (c lossy) Write(p []byte) (int, error) {
	if c.m.off.Load() || c.m.frozen.Load() || c.m.closed.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func newMachine(tb testing.TB) *machine {
	kubelet := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { // without HTTP/2, as that of 1.37
		tb.Errorf("the kubelet has to authenticate %s %s", r.Method, r.URL)
	}))
	kubelet.Config.ErrorLog = log.New(io.Discard, "", 0)
	kubelet.StartTLS()
	m := &machine{ctx: tb.Context(), address: kubelet.Listener.Addr().String(), tb: tb}
	m.Prober = &Prober{
		TLS: func(string) *tls.Config {
			m.handshakes.Add(1)
			return &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { //nolint:gosec // package witness tests that
				if m.stranger.Load() {
					return witness.ErrUnexpectedCert
				}
				return nil
			}}
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			switch {
			case m.off.Load():
				return nil, syscall.EHOSTUNREACH
			case m.closed.Load():
				return nil, syscall.ECONNREFUSED
			}
			c, err := (&net.Dialer{}).DialContext(context.WithoutCancel(ctx), network, address)
			return lossy{c, m}, err
		},
	}
	tb.Cleanup(func() { m.Wait(); kubelet.Close() })
	return m
}

// connect waits until all nodes have answered a ping.
func (m *machine) connect() {
	testwait.For(m.tb, "the kubelets", time.Minute, func() error {
		if m.all(func(t *target) bool { return t.conn != nil }) {
			return nil
		}
		m.Round(m.ctx)
		return errors.New("not connected")
	})
	m.Round(m.ctx)
	m.await(func(t *target) bool { return t.pings == 0 })
}

func (m *machine) all(f func(*target) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.targets {
		if !f(t) {
			return false
		}
	}
	return true
}

func (m *machine) await(f func(*target) bool) {
	m.tb.Helper()
	testwait.Until(m.tb, "an answer", time.Minute, func() bool { return m.all(f) })
}

func (m *machine) silent() bool {
	h, _ := m.Hearing()
	return len(h.Silent) > 0
}

func TestAHealthyNodeCostsOneHandshake(t *testing.T) {
	m := newMachine(t)
	m.Set("n", Node{Address: m.address})
	m.connect()
	for range 2 * reconnectAfter {
		m.Round(m.ctx)
		m.await(func(t *target) bool { return t.rounds == 0 && t.pings == 0 })
	}
	if n := m.handshakes.Load(); n != 1 {
		t.Errorf("%d handshakes", n)
	}
}

func TestALostMachineIsSilentUntilItAnswers(t *testing.T) {
	m := newMachine(t)
	m.Set("n", Node{Address: m.address})
	m.connect()
	m.off.Store(true)
	m.Round(m.ctx)
	if m.silent() {
		t.Fatal("one round, however late, is no silence")
	}
	testwait.For(t, "silence", time.Minute, func() error {
		if m.Round(m.ctx); !m.silent() {
			return errors.New("it is heard")
		}
		return nil
	})
	m.Set("n", Node{Address: m.address, Marked: true})
	m.off.Store(false)
	m.Round(m.ctx)
	m.await(func(t *target) bool { return t.rounds == 0 })
	if h, _ := m.Hearing(); len(h.Heard) != 1 || len(h.Silent) > 0 {
		t.Errorf("after its return: %+v", h)
	}
}

func TestAKubeletThatRestartsOrHangsIsHeard(t *testing.T) {
	for _, fault := range []string{"restarts", "hangs"} {
		m := newMachine(t)
		m.Set("n", Node{Address: m.address})
		m.connect()
		m.closed.Store(fault == "restarts")
		m.frozen.Store(fault == "hangs")
		for range 2 * reconnectAfter {
			m.Round(m.ctx)
			m.await(func(t *target) bool { return t.rounds <= 1 })
		}
		if m.silent() {
			t.Errorf("one that %s is silent", fault)
		}
	}
}

func TestOnlyANodeThatWasHeardIsSilent(t *testing.T) {
	for _, fault := range []string{"blocked port", "no kubelet", "foreign certificate", "marked by others"} {
		m := newMachine(t)
		m.Set("n", Node{Address: m.address, Marked: fault == "marked by others"})
		m.off.Store(fault == "blocked port" || fault == "marked by others")
		m.closed.Store(fault == "no kubelet")
		m.stranger.Store(true)
		m.Round(m.ctx)
		m.Wait()
		m.off.Store(true)
		for range 2 * silentAfter {
			m.Round(m.ctx)
		}
		if h, _ := m.Hearing(); m.silent() != (fault == "marked by others") || len(h.Heard) > 0 {
			t.Errorf("%s: %+v", fault, h)
		}
	}
}

// BenchmarkRound reports the share of a core that a master and all kubelets together spend on the pings.
func BenchmarkRound(b *testing.B) {
	for _, nodes := range []int{100, 1000} {
		b.Run(fmt.Sprint(nodes, " nodes"), func(b *testing.B) {
			m := newMachine(b)
			for i := range nodes {
				m.Set(fmt.Sprint(i), Node{Address: m.address})
			}
			m.connect()
			var before, after syscall.Rusage
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
			for b.Loop() {
				m.Round(m.ctx)
				m.Hearing()
				m.await(func(t *target) bool { return t.pings == 0 })
			}
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
			cpu := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
			b.ReportMetric(100*float64(cpu)/float64(b.N)/float64(Every), "%core")
		})
	}
}
