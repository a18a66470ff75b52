package election

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
)

// The pauses of the links to the other members.
const (
	linkPing      = 2 * time.Second        // keeps the idle connection open
	linkLost      = 2 * time.Millisecond   // after a lost connection: how soon a death is noticed
	linkRefused   = 100 * time.Millisecond // after a refused connection: how soon a new process is noticed
	linkSlowRetry = time.Second            // after a timeout or a bad certificate, which prove nothing
)

// peerLink keeps an idle connection to another member's peer port, only to notice immediately when
// its process dies.
type peerLink struct {
	url     string
	tls     *tls.Config // nil for http
	process process     // its methods are called when something happens
}

// process is the process at the other end of a link.
type process interface {
	// answers is called when the process has answered, with the time that it took.
	answers(took time.Duration)
	// lost is called when the process had answered before, and now refuses connections, or has
	// not answered within the time of pingTiming. It is called once for each time that the process
	// was alive. A process that never answers may be alive behind a firewall that refuses
	// connections.
	lost(how string)
	// pingTiming returns how often to ask the process, and how soon it must answer. changed is
	// closed when these may have changed.
	pingTiming() (every, within time.Duration, changed <-chan struct{})
}

var errLinkLost = errors.New("connection lost")

func (l peerLink) run(ctx context.Context) {
	alive := false
	losses := backoff.Backoff{Base: linkLost, Max: linkRefused, Jitter: -1} // a port may close every connection
	for ctx.Err() == nil {
		pause, began, wasAlive := linkSlowRetry, time.Now(), alive
		err := l.hold(ctx, &alive)
		if alive != wasAlive || time.Since(began) > linkRefused {
			losses.Reset()
		}
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			if alive {
				l.process.lost("its process died")
			}
			alive, pause = false, linkRefused
		case errors.Is(err, errLinkLost), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, io.EOF):
			// The next attempt shows whether the process is gone, or only the connection. A
			// dying process may still accept one more.
			pause = losses.Next()
		}
		sleep.For(ctx, pause)
	}
}

// hold connects, and returns when the connection has ended. It keeps alive up to date, which
// says whether the process has answered and was not lost since.
func (l peerLink) hold(ctx context.Context, alive *bool) error {
	lost := make(chan struct{})
	onLoss := sync.OnceFunc(func() { close(lost) })
	plain := &net.Dialer{Timeout: time.Second}
	watch := func(c net.Conn, err error) (net.Conn, error) {
		if err != nil {
			return nil, err
		}
		return &lossConn{Conn: c, lost: onLoss}, nil
	}
	transport := &http.Transport{
		MaxConnsPerHost: 1,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return watch(plain.DialContext(ctx, network, addr))
		},
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return watch((&tls.Dialer{NetDialer: plain, Config: l.tls}).DialContext(ctx, network, addr))
		},
	}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: 5 * time.Second}
	for first := true; ; first = false {
		every, within, changed := l.process.pingTiming()
		if first {
			within = client.Timeout // the network may be slow or closed, so allow more time for the first answer
		}
		answered := watchSilence(within, func() {
			if *alive {
				*alive = false
				l.process.lost("it does not respond")
			}
		})
		asked := time.Now()
		err := ping(ctx, client, l.url)
		answered()
		if err != nil {
			return err
		}
		*alive = true
		l.process.answers(time.Since(asked))
		select {
		case <-lost:
			return errLinkLost
		case <-time.After(every):
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watchSilence calls onSilence, unless the function that it returns is called in time. After
// that function has returned, onSilence is no longer running and will not be called.
func watchSilence(within time.Duration, onSilence func()) (answered func()) {
	asked, done := time.Now(), make(chan struct{})
	limit := time.AfterFunc(within, func() {
		defer close(done)
		if time.Since(asked) < within+within/2 { // otherwise this process itself was frozen
			onSilence()
		}
	})
	return func() {
		if !limit.Stop() {
			<-done
		}
	}
}

// ping sends a request that a member answers without its database, which may be locked for long
// although the member is healthy.
func ping(ctx context.Context, client *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+rafthttp.ProbingPrefix, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	// Read all of the body, or the connection is not kept.
	if _, err := io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<16)); err != nil {
		return errLinkLost
	}
	return nil
}

// lossConn calls lost when a read fails. The transport always reads from an idle connection, so
// this happens immediately.
type lossConn struct {
	net.Conn
	lost func()
}

func (c *lossConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.lost()
	}
	return n, err
}
