package egress

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
)

const (
	// dialPause is how long a dial waits for one node before it also tries the next. Each attempt
	// also gives kube-proxy another chance to choose a pod whose machine is alive.
	dialPause = 250 * time.Millisecond
	// directTimeout limits a dial that needs no node. It is the API server's own limit.
	directTimeout = 30 * time.Second
)

// serveConnect answers a CONNECT request of the API server or of another master, and passes bytes both
// ways. Once stop has ended it takes no new request, but still answers this one.
func (p *Proxy) serveConnect(stop context.Context, conn net.Conn) {
	t := p.cfg.timing
	ctx, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer cancel()
	// A connection that is new when the proxy stops has until then for its handshake and first request.
	defer context.AfterFunc(stop, func() { time.AfterFunc(t.linger, cancel) })()
	context.AfterFunc(ctx, func() { _ = conn.Close() })

	from := bufio.NewReader(conn)
	_ = conn.SetReadDeadline(time.Now().Add(t.dial))
	req, err := http.ReadRequest(from)
	if err != nil || req.Method != http.MethodConnect {
		respond(conn, http.StatusBadRequest, "want CONNECT")
		return
	}
	apiServer, own := conn.(*net.UnixConn)
	target, route, via := req.RequestURI, routeNode, p.throughNodes
	switch in := p.cfg.Ranges.has(target); {
	case own && in:
		via = p.throughMasters
	case own:
		route, via = routeDirect, nil
	case !in:
		respond(conn, http.StatusForbidden, outOfRange)
		return
	}
	to, err := p.dial(ctx, via, target)
	p.metrics.dialed(route, err)
	if err != nil {
		respond(conn, http.StatusBadGateway, err.Error())
		return
	}
	respond(conn, http.StatusOK, "OK")
	p.metrics.connections.WithLabelValues(route).Inc()
	defer p.metrics.connections.WithLabelValues(route).Dec()
	if route == routeNode {
		_ = conn.SetReadDeadline(time.Now().Add(helloPause))
		if to, err = p.sendHello(ctx, to, via, target, readHello(from)); err != nil {
			return
		}
	}
	_ = conn.SetReadDeadline(time.Time{})
	if own && stop.Err() == nil {
		// The API server's next request then fails before a byte of it is written, and so is
		// repeated in a new connection, which the next proxy takes from the socket's queue.
		defer context.AfterFunc(stop, func() { _ = apiServer.CloseRead() })()
	}
	relay(ctx, conn, from, to, t.linger)
}

// respond puts the reason in the status line, which is all that the API server quotes in its errors.
func respond(w io.Writer, code int, reason string) {
	fmt.Fprintf(w, "HTTP/1.1 %d %s\r\n\r\n", code, plain.Line(reason))
}

// dial connects directly if via is nil.
func (p *Proxy) dial(ctx context.Context, via way, target string) (io.ReadWriteCloser, error) {
	if via == nil {
		return (&net.Dialer{Timeout: directTimeout}).DialContext(ctx, "tcp", target)
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.timing.dial)
	defer cancel()
	return race(ctx, dialPause, via(target, nil))
}

// relay copies between the API server, whose bytes come from a reader, and its target. It closes both
// when the target has ended, when ctx ends, or linger after the API server has.
func relay(ctx context.Context, conn io.WriteCloser, from io.Reader, to io.ReadWriteCloser, linger time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(conn, to) // the API server notices for itself if it is cut short
		cancel()
	}()
	go func() {
		_, _ = io.Copy(to, from)
		select {
		case <-time.After(linger):
		case <-ctx.Done():
		}
		cancel()
	}()
	<-ctx.Done()
	_ = conn.Close()
	_ = to.Close()
}
