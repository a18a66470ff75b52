package egress

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// protocol is a tunnel's name in TLS. After the handshake the master sends its verdict. If that is
// zero, HTTP/2 follows, with the master as the client.
const protocol = "hactl-egress/1"

// peerProtocol is that of a connection between masters: one CONNECT request in HTTP/1.1.
const peerProtocol = "hactl-egress-peer/1"

// timing has the times that tests change. In each, zero stands for the default.
type timing struct {
	ping    time.Duration // silence in a tunnel after which a heartbeat is sent
	pong    time.Duration // how long its answer may take
	dial    time.Duration // limit of a dial through nodes, and of a tunnel's handshake
	grace   time.Duration // how long dials wait for a tunnel, after the start or the loss of the last one
	linger  time.Duration // how long answers are passed on after the API server has stopped sending
	recheck time.Duration // pause between two checks of a peer's certificate, or of the settings
}

func (t timing) orDefaults() timing {
	return timing{
		ping: cmp.Or(t.ping, time.Second), pong: cmp.Or(t.pong, 3*time.Second),
		dial: cmp.Or(t.dial, 10*time.Second), grace: cmp.Or(t.grace, 5*time.Second),
		linger: cmp.Or(t.linger, 2*time.Second), recheck: cmp.Or(t.recheck, 5*time.Second),
	}
}

// A tunnel's window has room for those of all its streams, so that one whose reader is slow does not
// hold up the others.
const (
	maxStreams   = 4096
	streamWindow = 256 << 10
)

// http2 returns the settings of both ends of a tunnel.
func (t timing) http2() (*http.Protocols, *http.HTTP2Config) {
	var only http.Protocols
	only.SetUnencryptedHTTP2(true) // TLS is below it, with the roles reversed
	return &only, &http.HTTP2Config{
		MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10,
		MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: maxStreams * streamWindow,
		SendPingTimeout: t.ping, PingTimeout: t.pong,
	}
}

// writeVerdict tells a node how long to wait before it asks again; zero: its tunnel is accepted.
func writeVerdict(w io.Writer, wait time.Duration) error {
	return binary.Write(w, binary.BigEndian, uint32(wait.Milliseconds()))
}

func readVerdict(r io.Reader) (wait time.Duration, err error) {
	var ms uint32
	err = binary.Read(r, binary.BigEndian, &ms)
	return min(time.Duration(ms)*time.Millisecond, maxWait), err
}

// wire is a tunnel's connection. It hides its TLS from net/http, and tells when it is closed.
type wire struct {
	net.Conn
	tls    *tls.Conn
	once   sync.Once
	closed chan struct{}
}

func newWire(c *tls.Conn) *wire { return &wire{Conn: c, tls: c, closed: make(chan struct{})} }

// Close does not say goodbye in TLS, which would wait for a peer that is gone.
func (w *wire) Close() error {
	w.once.Do(func() { close(w.closed) })
	return w.tls.NetConn().Close()
}

// hold returns why the tunnel has to end: the wire is closed, ctx has ended, the peer's certificate
// has expired or its CA is no longer among cas, or allowed returns an error.
func (w *wire) hold(ctx context.Context, every time.Duration, cas func() []*x509.Certificate, allowed func() error) error {
	chains := w.tls.ConnectionState().VerifiedChains
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-w.closed:
			return errors.New("its connection ended, or its heartbeats did")
		case <-ctx.Done():
			return ctx.Err()
		case now := <-tick.C:
			if !trusted(chains, cas(), now) {
				return fmt.Errorf("the certificate of %s is no longer trusted", chains[0][0].Subject)
			}
			if err := allowed(); err != nil {
				return err
			}
		}
	}
}
