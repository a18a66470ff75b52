package health

import (
	"context"
	"crypto/tls"
	"net/http"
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
	maxIdle = 4
	// openWithin is how much longer a connection may take to open after its request has given up.
	openWithin = 10 * time.Second
)

// Transport is an http.RoundTripper for probes: requests over HTTP/1.1 that have no body, and may be
// sent twice. It works in its caller's goroutine. http.Transport has two more for each connection,
// which each probe would wake. A request with Close set gets a new connection, which is not kept.
type Transport struct {
	TLS  *tls.Config // for https; may be nil
	Dial DialFunc    // nil: that of net.Dialer
	// FreshEvery is after how many requests the kept connections are closed; 0: never.
	FreshEvery uint32

	asked atomic.Uint32
	mu    sync.Mutex
	idle  []*connection
	kept  context.Context // ends with CloseIdleConnections; nil: nothing was opened since
	drop  context.CancelFunc
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.FreshEvery > 0 && t.asked.Add(1)%t.FreshEvery == 0 {
		t.CloseIdleConnections()
	}
	c, kept := t.take(r)
	keep := func(c *connection) { t.keep(kept, c) }
	if c != nil {
		// The server may have closed it since the last request, and may have said so.
		resp, err := c.exchange(r, keep)
		if err == nil && resp.StatusCode == http.StatusRequestTimeout {
			_ = resp.Body.Close()
		} else if err == nil || r.Context().Err() != nil {
			return resp, err
		}
	}
	c, err := t.connect(kept, r)
	if err != nil {
		return nil, err
	}
	return c.exchange(r, keep)
}

// CloseIdleConnections closes the connections that are kept for later requests. Those that are in
// use, or being opened, will not be kept.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.kept != nil {
		t.drop()
	}
	for _, c := range t.idle {
		_ = c.Close()
	}
	t.idle, t.kept = nil, nil
}

// take returns a kept connection for r, or nil, and a context that ends with the next
// CloseIdleConnections.
func (t *Transport) take(r *http.Request) (*connection, context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.kept == nil {
		t.kept, t.drop = context.WithCancel(context.Background())
	}
	origin := originOf(r.URL)
	for i, c := range slices.Backward(t.idle) {
		if c.origin == origin && !r.Close {
			t.idle = slices.Delete(t.idle, i, i+1)
			return c, t.kept
		}
	}
	return nil, t.kept
}

// keep keeps c for a later request, if need be in place of the one that was used least recently.
func (t *Transport) keep(kept context.Context, c *connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if kept.Err() != nil {
		_ = c.Close()
		return
	}
	if t.idle = append(t.idle, c); len(t.idle) > maxIdle {
		_ = t.idle[0].Close()
		t.idle = slices.Delete(t.idle, 0, 1)
	}
}

// connect opens a connection for r. If r gives up first, the connection is kept for the next request:
// a busy server may need longer than a probe's timeout for each handshake, but answer in time.
func (t *Transport) connect(kept context.Context, r *http.Request) (*connection, error) {
	ctx, u := r.Context(), r.URL
	if r.Close {
		return open(ctx, t.Dial, t.TLS, u)
	}
	var (
		c      *connection
		err    error
		opened = make(chan struct{})
	)
	opening, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(opened)
		c, err = open(opening, t.Dial, t.TLS, u)
	}()
	select {
	case <-opened:
		cancel()
		return c, err
	case <-ctx.Done():
	}
	go func() {
		select {
		case <-opened:
		case <-kept.Done():
		case <-time.After(openWithin):
		}
		cancel()
		if <-opened; err == nil {
			t.keep(kept, c)
		}
	}()
	return nil, context.Cause(ctx)
}
