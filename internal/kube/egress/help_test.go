package egress

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/testwait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// No test sends a packet to these: their nodes dial servers on the loopback address instead.
const (
	service  = "198.51.100.7:443"
	service6 = "[2001:db8::7]:443"
)

var testRanges = Ranges{netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("2001:db8::/112")}

const patience = time.Minute

// patient has limits that a busy machine does not reach.
var patient = timing{pong: patience, dial: patience, grace: patience, linger: 10 * time.Millisecond, recheck: 20 * time.Millisecond}

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func write(file string, text []byte) string {
	must(0, atomicfile.Write(file, text, 0o600))
	return file
}

// authority is a CA, with its certificate in a file.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	file string
}

func newAuthority(t *testing.T) *authority {
	a := &authority{key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}
	a.cert = &x509.Certificate{
		Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a.cert = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, a.cert, a.cert, a.key.Public(), a.key))))
	a.file = write(filepath.Join(t.TempDir(), "ca.crt"), a.pem())
	return a
}

func (a *authority) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

// issue returns a certificate and its key.
func (a *authority) issue(usage x509.ExtKeyUsage, name string, groups ...string) []byte {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	der := must(x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: pkix.Name{CommonName: name, Organization: groups}, DNSNames: []string{"kubernetes"},
		NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{usage},
	}, a.cert, key.Public(), a.key))
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
}

func (a *authority) forNode(name string) []byte {
	return a.issue(x509.ExtKeyUsageClientAuth, nodePrefix+name, nodesGroup)
}

func (a *authority) forMaster() []byte { return a.issue(x509.ExtKeyUsageServerAuth, apiServerName) }

// background runs f until the test ends, or stop is called.
func background(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// master is a proxy whose sockets outlast it, as with systemd.
type master struct {
	*Proxy
	ca           *authority
	cert, socket string
	nodes        string // the list, which is missing at first
	address      netip.AddrPort
	files        [2]*os.File
	stop         func()
	others       atomic.Pointer[[]string]
	asked        atomic.Int32 // for others
}

func newMaster(t *testing.T, ca *authority, times timing) *master {
	dir := must(os.MkdirTemp("", "egress")) // a test's own is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	m := &master{ca: ca, cert: write(filepath.Join(dir, "apiserver.pem"), ca.forMaster()), socket: filepath.Join(dir, "s"), nodes: filepath.Join(dir, "nodes")}
	unix := must(net.ListenUnix("unix", &net.UnixAddr{Name: m.socket}))
	defer unix.Close()
	unix.SetUnlinkOnClose(false)
	// Connections to this address come from 127.0.0.1, so that no node counts as the master's own.
	tcp := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}))
	defer tcp.Close()
	m.address, m.files = netip.MustParseAddrPort(tcp.Addr().String()), [2]*os.File{must(unix.File()), must(tcp.File())}
	t.Cleanup(func() { _, _ = m.files[0].Close(), m.files[1].Close() })
	m.start(t, times)
	return m
}

func (m *master) start(t *testing.T, times timing) {
	p := must(NewProxy(ProxyConfig{Ranges: testRanges, Cert: m.cert, Key: m.cert, CA: m.ca.file, Nodes: m.nodes, Logger: quiet, timing: times, Others: m.listOthers}))
	unix, tcp := must(net.FileListener(m.files[0])).(*net.UnixListener), must(net.FileListener(m.files[1]))
	m.Proxy, m.stop = p, background(t, func(ctx context.Context) { p.Run(ctx, unix, tcp) })
}

func (m *master) listOthers() []string {
	m.asked.Add(1)
	if all := m.others.Load(); all != nil {
		return *all
	}
	return nil
}

// await waits until the master has n tunnels.
func (m *master) await(t *testing.T, n int) {
	t.Helper()
	eventually(t, "tunnels", n, m.Tunnels)
}

func eventually(t *testing.T, what string, want int, have func() int) {
	t.Helper()
	testwait.For(t, what, patience, func() error {
		if n := have(); n != want {
			return fmt.Errorf("%d, want %d", n, want)
		}
		return nil
	})
}

// client is like an API server's for webhooks: HTTP/1.1, with persistent connections.
func (m *master) client(t *testing.T) *http.Client {
	socket := m.socket
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, target string) (net.Conn, error) { return Dial(ctx, socket, target) },
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: patience}
}

type dialFunc = func(ctx context.Context, target string) (net.Conn, error)

// node is a node's end, which does not run yet.
func node(t *testing.T, ca *authority, name string, dial dialFunc, masters ...netip.AddrPort) *Tunnels {
	dir := t.TempDir()
	return &Tunnels{
		Settings: write(filepath.Join(dir, "tunnel.json"), must(json.Marshal(Settings{masters, testRanges}))),
		Cert:     write(filepath.Join(dir, "kubelet.pem"), ca.forNode(name)), CA: ca.file,
		Logger: quiet, timing: patient, dial: dial,
	}
}

// join starts a node, and waits for its tunnel.
func (m *master) join(t *testing.T, name string, dial dialFunc) (stop func()) {
	t.Helper()
	before := m.Tunnels()
	stop = background(t, node(t, m.ca, name, dial, m.address).Run)
	m.await(t, before+1)
	return stop
}

// pod is a TLS server that echoes, and counts its open connections.
type pod struct {
	*httptest.Server
	open atomic.Int32
}

func newPod(t *testing.T, before func()) *pod {
	p := &pod{Server: httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if before != nil {
			before()
		}
		_, _ = w.Write(body)
	}))}
	p.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	p.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		p.open.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1}[s])
	}
	p.StartTLS()
	t.Cleanup(p.Close)
	return p
}

// dial is that of a node whose kube-proxy sends every Service to p.
func (p *pod) dial(ctx context.Context, _ string) (net.Conn, error) {
	return dialWatched(ctx, p.Listener.Addr().String())
}

// blackHole is the dial of a node whose packets get no answer.
func blackHole(ctx context.Context, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// cable passes connections on to an address. Once it is cut, it drops all bytes and closes nothing.
func cable(t *testing.T, to netip.AddrPort) (at netip.AddrPort, cut func()) {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	var broken atomic.Bool
	background(t, func(ctx context.Context) {
		context.AfterFunc(ctx, func() { _ = ln.Close() })
		for a, err := ln.Accept(); err == nil; a, err = ln.Accept() {
			b := must(net.Dial("tcp", to.String()))
			context.AfterFunc(ctx, func() { _, _ = a.Close(), b.Close() })
			for _, pair := range [][2]net.Conn{{a, b}, {b, a}} {
				go func() {
					buf := make([]byte, 32<<10)
					for n, err := pair[0].Read(buf); err == nil && !broken.Load(); n, err = pair[0].Read(buf) {
						_, _ = pair[1].Write(buf[:n])
					}
					if !broken.Load() {
						_ = pair[1].Close()
					}
				}()
			}
		}
	})
	return netip.MustParseAddrPort(ln.Addr().String()), func() { broken.Store(true) }
}
