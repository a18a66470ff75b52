package egress

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/testwait"
)

// call posts to a pod, as to a webhook.
func call(c *http.Client, target string, size int) error {
	sent := make([]byte, size)
	_, _ = rand.Read(sent)
	resp, err := c.Post("https://"+target, "", bytes.NewReader(sent))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err == nil && !bytes.Equal(got, sent) {
		err = fmt.Errorf("%d bytes came back, which are not the %d sent", len(got), size)
	}
	return err
}

func mustCall(t *testing.T, c *http.Client, target string) {
	t.Helper()
	if err := call(c, target, 100); err != nil {
		t.Fatal(err)
	}
}

// hold returns an idle TLS connection through m.
func hold(t *testing.T, m *master) net.Conn {
	t.Helper()
	raw, err := Dial(t.Context(), m.socket, service)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	_ = raw.SetDeadline(time.Now().Add(patience))
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	return conn
}

func wantClosed(t *testing.T, conn net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection stays open")
	}
}

func TestOnlyTheRangesGoThroughNodes(t *testing.T) {
	t.Parallel()
	m, p := newMaster(t, newAuthority(t), patient), newPod(t, nil)
	var asked sync.Map
	m.join(t, "w1", func(ctx context.Context, target string) (net.Conn, error) {
		asked.Store(target, true)
		return p.dial(ctx, target)
	})
	kubelet := p.Listener.Addr().String()
	_, port, _ := net.SplitHostPort(kubelet)
	for target, tunnelled := range map[string]bool{service: true, service6: true, kubelet: false, "localhost:" + port: false} {
		if err := call(m.client(t), target, 4*streamWindow); err != nil {
			t.Errorf("%s: %v", target, err)
		}
		if _, ok := asked.Load(target); ok != tunnelled {
			t.Errorf("%s: through the node: %v", target, ok)
		}
	}
}

func TestWithoutNodesKubeletsAnswerAndServicesFail(t *testing.T) {
	t.Parallel()
	times := patient
	times.grace = time.Nanosecond
	m := newMaster(t, newAuthority(t), times)
	mustCall(t, m.client(t), newPod(t, nil).Listener.Addr().String())
	if err := call(m.client(t), service, 1); err == nil || !strings.Contains(err.Error(), errNoTunnel.Error()) {
		t.Errorf("got %v", err)
	}
}

func TestADialPassesNodesThatDoNotWork(t *testing.T) {
	t.Parallel()
	m := newMaster(t, newAuthority(t), patient)
	var wasted atomic.Int32
	m.join(t, "no-route", func(context.Context, string) (net.Conn, error) { wasted.Add(1); return nil, unix.ENETUNREACH })
	m.join(t, "no-kube-proxy", blackHole)
	m.join(t, "good", newPod(t, nil).dial)
	mustCall(t, m.client(t), service)
	if wasted.Load() == 0 {
		t.Error("the first node was not tried")
	}
}

// One node, and a Service with three pods: one without power, one frozen, one that works.
func TestADialPassesPodsThatDoNotWork(t *testing.T) {
	t.Parallel()
	m, good := newMaster(t, newAuthority(t), patient), newPod(t, nil)
	frozen := must(net.Listen("tcp", "127.0.0.1:0"))
	defer frozen.Close()
	var dials atomic.Int32
	m.join(t, "w1", func(ctx context.Context, target string) (net.Conn, error) {
		switch dials.Add(1) {
		case 1:
			return blackHole(ctx, target)
		case 2:
			return dialWatched(ctx, frozen.Addr().String())
		}
		return good.dial(ctx, target)
	})
	mustCall(t, m.client(t), service)
	abandoned := must(frozen.Accept())
	defer abandoned.Close()
	_ = abandoned.SetDeadline(time.Now().Add(patience))
	wantClosed(t, abandoned)
}

func TestANodesReasonStaysOneLine(t *testing.T) {
	t.Parallel()
	m := newMaster(t, newAuthority(t), patient)
	m.join(t, "w1", func(context.Context, string) (net.Conn, error) {
		return nil, errors.New("refused\r\nX: \x1b[2J" + strings.Repeat("x", 9000))
	})
	_, err := Dial(t.Context(), m.socket, service)
	if err == nil || !strings.HasPrefix(err.Error(), "node w1: refused  X:  [2Jxx") || len(err.Error()) > 2*maxReason {
		t.Errorf("got %q", err)
	}
}

// The second node falls silent while the master has not yet noticed the first.
func TestConnectionsThroughSilentNodesAreClosed(t *testing.T) {
	t.Parallel()
	times := patient
	times.ping, times.pong = 100*time.Millisecond, 3*time.Second
	m, p := newMaster(t, newAuthority(t), times), newPod(t, nil)
	var held []net.Conn
	for _, name := range []string{"w1", "w2"} {
		at, cut := cable(t, m.address)
		background(t, node(t, m.ca, name, p.dial, at).Run)
		held = append(held, hold(t, m))
		cut()
	}
	background(t, node(t, m.ca, "w3", p.dial, m.address).Run)
	for _, conn := range held {
		wantClosed(t, conn)
	}
	mustCall(t, m.client(t), service)
}

func TestAConnectionToASilentPodIsClosed(t *testing.T) {
	t.Parallel()
	for _, sent := range []string{"", "a request"} {
		t.Run(fmt.Sprintf("after %q", sent), func(t *testing.T) {
			t.Parallel()
			ln := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
			defer ln.Close()
			conn := must(dialWatched(t.Context(), ln.Addr().String()))
			defer conn.Close()
			theirs := must(ln.AcceptTCP())
			defer theirs.Close()
			// With this filter the pod's socket drops every packet, as a machine without power does.
			drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			must(0, theirs.SetKeepAlive(false))
			must(0, must(theirs.SyscallConn()).Control(func(fd uintptr) {
				must(0, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop))
			}))
			_ = conn.SetDeadline(time.Now().Add(patience))
			must(io.WriteString(conn, sent))
			wantClosed(t, conn)
		})
	}
}

func TestASlowReaderIsNotSilent(t *testing.T) {
	if full := (&unix.TCPInfo{Probes: 5, Backoff: 5, Last_ack_recv: 20000}); silent(full) {
		t.Error("a pod whose window is full counts as silent")
	}
}

func TestARestartFailsNoCall(t *testing.T) {
	t.Parallel()
	times := patient
	times.linger = patience
	m := newMaster(t, newAuthority(t), times)
	arrived, answer := make(chan struct{}, 9), make(chan struct{})
	m.join(t, "w1", newPod(t, func() { arrived <- struct{}{}; <-answer }).dial)
	client, first, probe := m.client(t), make(chan error), hold(t, m)
	go func() { first <- call(client, service, 100) }()
	<-arrived
	stopped := make(chan struct{})
	go func() { m.stop(); close(stopped) }()
	testwait.For(t, "the proxy takes no more requests", patience, func() error {
		if _, err := probe.Write([]byte("G")); err == nil {
			return errors.New("it does")
		}
		return nil
	})
	close(answer)
	if err := <-first; err != nil {
		t.Errorf("the call that was under way: %v", err)
	}
	// The client tries its old connection, then waits at the socket, and then for the node.
	go func() { first <- call(client, service, 100) }()
	m.mu.Lock()
	_ = m.pool.slots[0].link.wire.Close() // instead of waiting for linger
	m.mu.Unlock()
	<-stopped
	m.start(t, patient)
	if err := <-first; err != nil {
		t.Errorf("the call during the restart: %v", err)
	}
}

func TestNothingIsLeftOpen(t *testing.T) {
	t.Parallel()
	m, p := newMaster(t, newAuthority(t), patient), newPod(t, nil)
	m.join(t, "w1", p.dial)
	var all sync.WaitGroup
	for i := range 40 {
		all.Go(func() {
			conn := must(Dial(t.Context(), m.socket, service))
			defer conn.Close()
			if i%2 == 0 { // it leaves without a goodbye; the others without a word
				must(0, tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).Handshake())
			}
		})
	}
	all.Wait()
	eventually(t, "streams", 0, func() int {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.pool.slots[0].streams
	})
	eventually(t, "the pod's connections", 0, func() int { return int(p.open.Load()) })
}

func TestAStalledStreamHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	m, p := newMaster(t, newAuthority(t), patient), newPod(t, nil)
	var stalled atomic.Bool
	m.join(t, "w1", func(ctx context.Context, target string) (net.Conn, error) {
		if target == service6 {
			return p.dial(ctx, target)
		}
		conn, _ := net.Pipe() // nobody reads
		stalled.Store(true)
		return conn, nil
	})
	for range 8 {
		conn := must(Dial(t.Context(), m.socket, service))
		defer conn.Close()
		must(conn.Write(make([]byte, streamWindow)))
	}
	if err := call(m.client(t), service6, 4*streamWindow); err != nil || !stalled.Load() {
		t.Error(err, stalled.Load())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.pool.slots[0].link.wire.Close()
}

func TestANodeFollowsItsSettings(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	m1, m2 := newMaster(t, ca, patient), newMaster(t, ca, patient)
	n := node(t, ca, "w1", blackHole, m1.address)
	background(t, n.Run)
	m1.await(t, 1)
	write(n.Settings, must(json.Marshal(Settings{Masters: []netip.AddrPort{m2.address}})))
	m2.await(t, 1)
	m1.await(t, 0)
	must(0, os.Remove(n.Settings))
	m2.await(t, 0)
}

func TestALostNodeIsReplaced(t *testing.T) {
	t.Parallel()
	m, p := newMaster(t, newAuthority(t), patient), newPod(t, nil)
	var stops []func()
	for i := range maxTunnels {
		stops = append(stops, m.join(t, fmt.Sprint("w", i), p.dial))
	}
	background(t, node(t, m.ca, "spare", p.dial, m.address).Run)
	eventually(t, "nodes turned away", 1, func() int {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.pool.waiting)
	})
	for _, stop := range stops {
		stop()
	}
	mustCall(t, m.client(t), service)
}
