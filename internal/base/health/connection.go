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
	"time"
)

const maxHeader = 1 << 20

var errLongHeader = errors.New("the answer's header is longer than 1 MiB")

// DialFunc is like the DialContext of a net.Dialer.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// connection is a connection of a Transport. It is used by one request at a time.
type connection struct {
	net.Conn
	origin string
	tls    *tls.ConnectionState // nil: plain text
	limit  io.LimitedReader
	in     *bufio.Reader
	out    *bufio.Writer
}

func originOf(u *url.URL) string { return u.Scheme + "://" + u.Host }

// open connects to the server of u.
func open(ctx context.Context, dial DialFunc, conf *tls.Config, u *url.URL) (*connection, error) {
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
	var state *tls.ConnectionState
	if u.Scheme == "https" {
		conf = cmp.Or(conf.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
		conf.ServerName, conf.NextProtos = cmp.Or(conf.ServerName, u.Hostname()), []string{"http/1.1"}
		secure := tls.Client(conn, conf)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		conn, state = secure, new(secure.ConnectionState())
	}
	c := &connection{Conn: conn, origin: originOf(u), tls: state, limit: io.LimitedReader{R: conn}, out: bufio.NewWriter(conn)}
	c.in = bufio.NewReader(&c.limit)
	return c, nil
}

// exchange sends r. In the end c is closed, or passed to keep if it can be used again.
func (c *connection) exchange(r *http.Request, keep func(*connection)) (*http.Response, error) {
	ctx := r.Context()
	inTime := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	resp, err := c.ask(r)
	if err != nil {
		inTime()
		_ = c.Close()
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	resp.TLS = c.tls
	reusable := !r.Close && !resp.Close && resp.StatusCode != http.StatusRequestTimeout
	resp.Body = &body{ctx: ctx, from: resp.Body, whole: resp.Body == http.NoBody, end: func(whole bool) {
		if inTime() && whole && reusable && c.in.Buffered() == 0 {
			keep(c)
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
