package health

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// FreshEvery is how many probes should share a connection. Opening one is the most expensive part
// of a probe for both sides, but it must happen now and then to show that the process still accepts
// connections.
const FreshEvery = 30

const (
	maxIdle   = 4
	maxHeader = 1 << 20
)

var errLongHeader = errors.New("the answer's header is longer than 1 MiB")

// Transport is an http.RoundTripper for probes: requests over HTTP/1.1 that have no body, and may be
// sent twice. It works in its caller's goroutine. http.Transport has two more for each connection,
// and waking them costs an idle process more than the probe. A request with Close set gets a new
// connection, which is not kept.
type Transport struct {
	TLS  *tls.Config                                                          // for https; may be nil
	Dial func(ctx context.Context, network, address string) (net.Conn, error) // nil: that of net.Dialer
	// FreshEvery is after how many requests the kept connections are closed; 0: never.
	FreshEvery uint32

	asked atomic.Uint32
	mu    sync.Mutex
	idle  []*connection
}

// connection is used by one request at a time.
type connection struct {
	net.Conn
	origin string // scheme and host
	limit  io.LimitedReader
	in     *bufio.Reader
	out    *bufio.Writer
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.FreshEvery > 0 && t.asked.Add(1)%t.FreshEvery == 0 {
		t.CloseIdleConnections()
	}
	if c := t.take(r); c != nil {
		// If this fails, the server may only have closed the connection since the last request.
		if resp, err := t.exchange(c, r); err == nil || r.Context().Err() != nil {
			return resp, err
		}
	}
	c, err := t.connect(r.Context(), r.URL)
	if err != nil {
		return nil, err
	}
	return t.exchange(c, r)
}

// CloseIdleConnections closes the connections that are kept for later requests.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	idle := t.idle
	t.idle = nil
	t.mu.Unlock()
	for _, c := range idle {
		_ = c.Close()
	}
}

func originOf(u *url.URL) string { return u.Scheme + "://" + u.Host }

// take returns a kept connection for r, or nil.
func (t *Transport) take(r *http.Request) *connection {
	t.mu.Lock()
	defer t.mu.Unlock()
	origin := originOf(r.URL)
	for i, c := range slices.Backward(t.idle) {
		if c.origin == origin && !r.Close {
			t.idle = slices.Delete(t.idle, i, i+1)
			return c
		}
	}
	return nil
}

// keep keeps c for a later request, if need be in place of the one that was used least recently.
func (t *Transport) keep(c *connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.idle = append(t.idle, c); len(t.idle) > maxIdle {
		_ = t.idle[0].Close()
		t.idle = slices.Delete(t.idle, 0, 1)
	}
}

func (t *Transport) connect(ctx context.Context, u *url.URL) (*connection, error) {
	dial := t.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	port := "80"
	if u.Scheme == "https" {
		port = "443"
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	if err != nil {
		return nil, err
	}
	if u.Scheme == "https" {
		conf := cmp.Or(t.TLS.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
		conf.ServerName, conf.NextProtos = cmp.Or(conf.ServerName, u.Hostname()), []string{"http/1.1"}
		conn = tls.Client(conn, conf) // the first write makes the handshake
	}
	c := &connection{Conn: conn, origin: originOf(u), limit: io.LimitedReader{R: conn}, out: bufio.NewWriter(conn)}
	c.in = bufio.NewReader(&c.limit)
	return c, nil
}

// exchange sends r over c. The answer's body keeps or closes c in the end.
func (t *Transport) exchange(c *connection, r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	inTime := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	resp, err := c.ask(r)
	if err != nil {
		inTime()
		_ = c.Close()
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	reusable := !r.Close && !resp.Close
	resp.Body = &body{ctx: ctx, from: resp.Body, whole: resp.Body == http.NoBody, end: func(whole bool) {
		if inTime() && whole && reusable && c.in.Buffered() == 0 {
			t.keep(c)
		} else {
			_ = c.Close()
		}
	}}
	return resp, nil
}

// ask sends r, and reads the header of its final answer.
func (c *connection) ask(r *http.Request) (*http.Response, error) {
	if err := r.Write(c.out); err != nil {
		return nil, err
	}
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	for c.limit.N = maxHeader; ; {
		resp, err := http.ReadResponse(c.in, r)
		switch {
		case err != nil && c.limit.N == 0:
			return nil, errLongHeader
		case err != nil:
			return nil, err
		case resp.StatusCode >= http.StatusOK:
			c.limit.N = math.MaxInt64
			return resp, nil
		}
	}
}

// body is the body of an answer. Unlike that of http.ReadResponse, it does not wait for the rest
// when it is closed.
type body struct {
	ctx   context.Context
	from  io.Reader
	whole bool             // all of it was read
	end   func(whole bool) // nil: it is closed
}

func (b *body) Read(p []byte) (int, error) {
	if b.end == nil {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.from.Read(p)
	if errors.Is(err, io.EOF) {
		b.whole = true
	} else if err != nil {
		err = cmp.Or(context.Cause(b.ctx), err)
	}
	return n, err
}

func (b *body) Close() error {
	if b.end != nil {
		b.end(b.whole)
		b.end = nil
	}
	return nil
}
