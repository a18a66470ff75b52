package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/mesh/clusterid"
)

// HTTPSConfig configures an HTTPS check. Network, Address and Roots are required.
type HTTPSConfig struct {
	Network string // tcp or unix
	Address string
	Path    string                // default /readyz
	Alive   string                // default /livez/ping; see HTTPS
	Name    string                // the name that the certificate must have; default kubernetes, which every API server's has
	Roots   func() *x509.CertPool // called for each handshake, so that a new CA is used at once
	// Certificate and Token, if not nil, return credentials: a client certificate for each
	// handshake, and a bearer token for each probe.
	Certificate func() *tls.Certificate
	Token       func() string
	Over        *Path // is kept up to date; may be nil
	// Ended is called when the server ends a connection without a word, as the kernel does for a process
	// that has died. It must not block, and may be nil.
	Ended func()
	// Starting reports whether clients wait for the server's start; see HTTPS. It may be nil.
	Starting func() bool
}

// HTTPS returns a check that is OK if GET Path returns 200 over verified TLS, and a function
// that closes the connection that it keeps.
//
// A server that is slow to answer Path does not necessarily hang: kube-apiserver's /readyz
// waits for etcd, and on an overloaded machine everything is slow. So if there is no answer
// within half of the time, the check also requests Alive, which depends on nothing. If that is
// answered, even with a refusal, the result is NotReady instead of Silent: no new connections, but
// the old ones are kept. While clients wait for the server's start, that second request is for Path without
// etcd's checks, whose answer also has the phase.
func HTTPS(cfg HTTPSConfig) (Check, func()) {
	cfg = cfg.withDefaults()
	t := cfg.transport()
	return func(ctx context.Context, fresh bool) Result {
		if fresh {
			t.CloseIdleConnections()
		}
		return readyOrAlive(ctx, func(ctx context.Context) Result { return cfg.get(ctx, t, cfg.Path) }, cfg.secondQuestion)
	}, t.CloseIdleConnections
}

// Alive returns a check that requests only cfg.Alive, each time over a new connection.
func Alive(cfg HTTPSConfig) Check {
	cfg = cfg.withDefaults()
	return func(ctx context.Context, _ bool) Result { return cfg.alive(ctx) }
}

// secondQuestion returns the phase Unknown unless the answer shows another one.
func (cfg HTTPSConfig) secondQuestion(ctx context.Context) Result {
	if cfg.Starting == nil || !cfg.Starting() {
		return Result{Answer: cfg.alive(ctx).Answer}
	}
	path, query, _ := strings.Cut(cfg.Path, "?")
	cfg.Alive = path + "?exclude=etcd&exclude=etcd-readiness&" + query
	r := cfg.alive(ctx)
	if r.Answer == pool.OK {
		r.Phase = pool.Started
	}
	return r
}

// alive requests cfg.Alive over a new connection, which ends with the request.
func (cfg HTTPSConfig) alive(ctx context.Context) Result {
	cfg.Ended = nil
	t := cfg.transport()
	t.DisableKeepAlives = true
	defer t.CloseIdleConnections() // abandons a handshake that is still in progress
	return cfg.get(ctx, t, cfg.Alive)
}

func (cfg HTTPSConfig) withDefaults() HTTPSConfig {
	cfg.Path = cmp.Or(cfg.Path, "/readyz")
	cfg.Name = cmp.Or(cfg.Name, "kubernetes")
	cfg.Alive = cmp.Or(cfg.Alive, "/livez/ping")
	cfg.Over = cmp.Or(cfg.Over, &Path{})
	return cfg
}

var errOnlyAlive = errors.New("is alive, but its readiness check timed out")

// readyOrAlive returns the result of ready. If that takes more than half of the time, it also calls
// alive. If only alive answers, it ends ready shortly before the time is over, and returns NotReady.
func readyOrAlive(ctx context.Context, ready, alive func(context.Context) Result) Result {
	deadline, ok := ctx.Deadline()
	if !ok {
		return ready(ctx)
	}
	whole := time.Until(deadline)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var second atomic.Int32 // the phase in alive's answer
	defer time.AfterFunc(whole/2, func() {
		if r := alive(ctx); r.Answer == pool.OK || r.Answer == pool.NotReady {
			second.Store(int32(r.Phase))
			time.AfterFunc(time.Until(deadline)-whole/20, func() { cancel(errOnlyAlive) })
		}
	}).Stop()
	r := ready(ctx)
	if r.Answer != pool.OK && r.Answer != pool.NotReady && errors.Is(context.Cause(ctx), errOnlyAlive) {
		return Result{Answer: pool.NotReady, Why: errOnlyAlive.Error(), Phase: pool.Phase(second.Load())}
	}
	return r
}

func (cfg HTTPSConfig) transport() *http.Transport {
	d := dialer()
	d.Timeout = health.OpenWithin
	var who func(*tls.CertificateRequestInfo) (*tls.Certificate, error)
	if cfg.Certificate != nil {
		who = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cfg.Certificate(), nil }
	}
	t := health.NewTransport(&tls.Config{
		MinVersion: tls.VersionTLS12,
		ServerName: cfg.Name,
		// VerifyConnection verifies it with the present roots, which may change.
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection does it
		VerifyConnection:     func(cs tls.ConnectionState) error { return verify(cs, cfg.Roots(), cfg.Name) },
		GetClientCertificate: who,
	})
	t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		c, err := cfg.Over.dial(ctx, d, cfg.Network, cfg.Address)
		if err != nil || cfg.Ended == nil {
			return c, err
		}
		return watchedConn{c, cfg.Ended}, nil
	}
	return t
}

// watchedConn reports its end at once, since net/http also reads from a connection that is idle.
type watchedConn struct {
	net.Conn
	ended func()
}

func (c watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		c.ended()
	}
	return n, err
}

func verify(cs tls.ConnectionState, roots *x509.CertPool, name string) error {
	opts := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, c := range cs.PeerCertificates[1:] {
		opts.Intermediates.AddCert(c)
	}
	if _, err := cs.PeerCertificates[0].Verify(opts); err != nil {
		return &untrustedError{err}
	}
	return nil
}

// untrustedError is the error for an invalid certificate.
type untrustedError struct{ err error }

func (e *untrustedError) Error() string { return "certificate: " + e.err.Error() }
func (e *untrustedError) Unwrap() error { return e.err }

func (cfg HTTPSConfig) get(ctx context.Context, t *http.Transport, path string) Result {
	ctx, lost := watchLoss(ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+cfg.Name+path, nil)
	if err != nil {
		return Result{Answer: pool.NotReady, Why: err.Error()}
	}
	req.Header.Set("User-Agent", "hactl-lb")
	if cfg.Token != nil {
		req.Header.Set("Authorization", "Bearer "+cfg.Token())
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return failure(err)
	}
	defer resp.Body.Close()
	cfg.Over.responded()
	// Read all of the body, so that the connection can be reused.
	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return failure(err)
	}
	r := Result{Answer: pool.OK, Why: "says 200", Lost: lost(), Verified: true, Generation: clusterid.Among(resp.TLS.PeerCertificates[0].DNSNames)}
	if resp.StatusCode != http.StatusOK {
		r.Answer, r.Why = pool.NotReady, fmt.Sprintf("says %d%s", resp.StatusCode, cfg.reason(resp.StatusCode, string(body)))
		r.Phase = phase(resp.StatusCode, string(body))
		r.Stuck, r.Stopping = fails(string(body), "etcd"), fails(string(body), "shutdown")
	}
	return r
}

// fails reports whether a Kubernetes health page marks a check as failed whose name has one of the prefixes.
func fails(body string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.Contains(body, "[-]"+prefix) })
}

// phase returns how far a server that is not ready has come with its start.
func phase(code int, body string) pool.Phase {
	switch {
	case code == http.StatusForbidden:
		return pool.Forbidding
	case fails(body, "informer-sync", "poststarthook/generic-apiserver-start-informers"): // the first ignores those that have not begun
		return pool.Loading
	case fails(body, "poststarthook/", "autoregister-completion"):
		return pool.Finishing
	}
	return pool.Started
}

// reason returns why an answer is not 200 and, if that is not clear, what to do about it. If
// the server refuses the credentials, it works, but may not be ready.
func (cfg HTTPSConfig) reason(code int, body string) string {
	switch known := cfg.Certificate != nil || cfg.Token != nil; {
	case code == http.StatusUnauthorized && !known:
		return ": it requires authentication: --check-cert-file and --check-key-file, or --check-token-file, or --check tcp"
	case code == http.StatusUnauthorized:
		return ": it rejected the health check's credentials"
	case code == http.StatusForbidden && !known:
		// An API server also answers this in its first second, before it has loaded its RBAC
		// rules.
		return ": it is starting, or forbids anonymous requests for " + cfg.Path + " (--check-cert-file and --check-key-file, or --check-token-file)"
	case code == http.StatusForbidden:
		return ": the certificate or token of the checks may not request " + cfg.Path
	}
	return failing(body)
}

// failing returns the checks that a Kubernetes health page marks as failed.
func failing(body string) string {
	var parts []string
	for line := range strings.Lines(body) {
		if rest, ok := strings.CutPrefix(line, "[-]"); ok && len(parts) < 5 {
			name, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			if len(name) <= 80 {
				parts = append(parts, name)
			}
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return ": " + strings.Join(parts, ", ")
}

// TCP returns a check that is OK if the backend accepts a connection.
func TCP(network, address string) Check {
	d := dialer()
	return func(ctx context.Context, _ bool) Result {
		c, err := d.DialContext(ctx, network, address)
		if err != nil {
			return failure(err)
		}
		_ = c.Close()
		return Result{Answer: pool.OK, Why: "accepts"}
	}
}

// None returns a check that is always OK.
func None() Check {
	return func(context.Context, bool) Result { return Result{Answer: pool.OK, Why: "not checked"} }
}

func dialer() *net.Dialer {
	d := &net.Dialer{}
	d.SetMultipathTCP(false)
	return d
}

// failure returns the result for an error, according to what it means for the backend's old
// connections.
func failure(err error) Result {
	var (
		untrusted *untrustedError
		record    tls.RecordHeaderError
		op        *net.OpError
		netErr    net.Error
	)
	switch {
	case errors.As(err, &untrusted), errors.As(err, &record), errors.As(err, &op) && op.Op == "remote error": // a TLS alert
		return Result{Answer: pool.NotReady, Why: err.Error(), Phase: pool.Started} // waiting would not tell more
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOENT):
		return Result{Answer: pool.Gone, Why: "connection refused"}
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &netErr) && netErr.Timeout():
		return Result{Answer: pool.Silent, Why: "no answer in time"}
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return Result{Answer: pool.Silent, Why: "unreachable: " + err.Error()}
	case errors.Is(err, syscall.EADDRNOTAVAIL): // existing connections work
		return Result{Answer: pool.NotReady, Why: "this machine has no source port left for it: end connections, or widen net.ipv4.ip_local_port_range"}
	default:
		return Result{Answer: pool.Gone, Why: err.Error(), Phase: pool.Breaking}
	}
}
