package kubeconfig

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/hactl/hactl/internal/pki"
)

// dialLimit allows for two lost SYNs.
const dialLimit = 4 * time.Second

// route is one way to one master's balancer: direct, or through ssh.
type route struct {
	name     string
	dial     func(context.Context) (net.Conn, error)
	probes   *http.Transport
	received activity
	checks   singleflight.Group // all its connections share one verdict
}

// activity counts the signs of life that are written to it.
type activity struct{ atomic.Uint64 }

func (a *activity) Write(p []byte) (int, error) {
	a.Add(1)
	return len(p), nil
}

// routesTo returns the direct routes, and then those through ssh.
func routesTo(masters []master, ca []byte) []*route {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca) // without any, each probe says so
	var direct, tunnels []*route
	for _, m := range masters {
		direct = append(direct, newRoute(m.Name, roots, func(ctx context.Context) (net.Conn, error) {
			return (&net.Dialer{Timeout: dialLimit}).DialContext(ctx, "tcp", m.Address)
		}))
		if len(m.SSH) > 0 {
			tunnels = append(tunnels, newRoute(m.Name+" through ssh", roots, func(context.Context) (net.Conn, error) { return dialSSH(m) }))
		}
	}
	return append(direct, tunnels...)
}

func newRoute(name string, roots *x509.CertPool, dial func(context.Context) (net.Conn, error)) *route {
	// HTTP/1.1, so that a probe that times out takes its connection with it.
	return &route{name: name, dial: dial, probes: &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		TLSHandshakeTimeout: pickLimit, IdleConnTimeout: 30 * time.Second, MaxIdleConnsPerHost: 1,
	}}
}

// probe returns nil if the route leads to an API server of this cluster that is ready, and errNotReady if
// to a master that is not. A master that refuses anonymous requests counts as ready.
func probe(ctx context.Context, r *route) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+pki.APIServerName+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := r.probes.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s: %w", r.name, err)
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10))
	_ = resp.Body.Close()
	if resp.StatusCode >= http.StatusInternalServerError {
		r.probes.CloseIdleConnections() // the balancer may have a better server for the next connection
		return fmt.Errorf("%s: %w", r.name, errNotReady)
	}
	return nil
}
