package egress

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
)

// link is a master's end of a tunnel.
type link struct {
	wire  *wire
	ready chan struct{}    // closed when h2 is set
	h2    *http.ClientConn // nil if it could not be started
}

func newLink(w *wire) *link { return &link{wire: w, ready: make(chan struct{})} }

// start accepts the tunnel.
func (l *link) start(ctx context.Context, t timing) (err error) {
	defer close(l.ready)
	if err := writeVerdict(l.wire, 0); err != nil {
		return err
	}
	transport := &http.Transport{
		DialContext:        func(context.Context, string, string) (net.Conn, error) { return l.wire, nil },
		DisableCompression: true, MaxResponseHeaderBytes: 4 << 10,
	}
	transport.Protocols, transport.HTTP2 = t.http2()
	l.h2, err = transport.NewClientConn(ctx, "http", "node:80")
	return err
}

// closed reports whether the tunnel has ended.
func (l *link) closed() bool {
	select {
	case <-l.wire.closed:
		return true
	default:
		return l.h2 == nil || l.h2.Err() != nil
	}
}

// maxReason limits what is read of a node's reason for a failed dial.
const maxReason = 200

// open has the node connect to target. It calls done once, when the dial has failed or the stream is closed.
func (l *link) open(ctx context.Context, target string, done func()) (io.ReadWriteCloser, error) {
	<-l.ready
	if l.h2 == nil {
		done()
		return nil, net.ErrClosed
	}
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	body, send := io.Pipe()
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Scheme: "http", Host: target}, Header: http.Header{}, Body: body, ContentLength: -1}
	s := &stream{Writer: send, end: sync.OnceFunc(func() {
		cancel()
		_ = send.CloseWithError(net.ErrClosed) // which resets the stream
		done()
	})}
	resp, err := l.h2.RoundTrip(req.WithContext(lasting))
	if err != nil {
		s.end()
		return nil, err
	}
	s.Reader, s.close = resp.Body, sync.OnceValue(resp.Body.Close) // twice would return its window twice
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if resp.StatusCode != http.StatusOK {
		defer s.Close()
		reason, _ := io.ReadAll(io.LimitReader(s, maxReason)) // a part of it will do
		return nil, errors.New(strings.TrimSpace(string(reason)))
	}
	return s, nil
}

// stream is a connection through a tunnel.
type stream struct {
	io.Reader
	io.Writer
	end   func()
	close func() error
}

func (s *stream) Close() error {
	s.end()
	return s.close()
}
