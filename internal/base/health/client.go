package health

import (
	"cmp"
	"crypto/tls"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// freshEvery is how many probes share a connection. Opening one is the most expensive part of a
// probe for both sides, but it must happen now and then to show that the process still accepts
// connections.
const freshEvery = 30

// OpenWithin limits the dial and the TLS handshake of a probe's connection, each.
const OpenWithin = 30 * time.Second

// NewClient returns a client for the probes of one process, which reconnects now and then. conf may
// be nil.
func NewClient(conf *tls.Config) *http.Client {
	return &http.Client{Transport: &reconnecting{Transport: NewTransport(conf)}}
}

// NewTransport returns a transport for probes: HTTP/1.1, and no proxy. conf may be nil.
//
// A busy server may need longer than a probe's timeout for each handshake, but respond in time on an
// open connection. So a handshake outlives the probe that began it, and serves the next one: net/http
// only abandons it after OpenWithin, or on CloseIdleConnections.
func NewTransport(conf *tls.Config) *http.Transport {
	conf = cmp.Or(conf.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	conf.NextProtos = []string{"http/1.1"}
	return &http.Transport{
		DialContext:            (&net.Dialer{Timeout: OpenWithin}).DialContext,
		TLSClientConfig:        conf,
		TLSHandshakeTimeout:    OpenWithin,
		DisableCompression:     true,
		MaxIdleConnsPerHost:    4,
		MaxResponseHeaderBytes: 1 << 20,
	}
}

// reconnecting closes its idle connections before every freshEvery-th request.
type reconnecting struct {
	*http.Transport
	requests atomic.Uint32
}

func (t *reconnecting) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.requests.Add(1)%freshEvery == 0 {
		t.CloseIdleConnections()
	}
	return t.Transport.RoundTrip(r)
}
