package etcdlock

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/mesh/clusterid"
)

// hedgeAfter is how long an endpoint may take before the others are asked as well. It is
// more than the 99th percentile of a commit on a slow disk, and short enough for another
// endpoint to answer before the next renewal.
const hedgeAfter = 150 * time.Millisecond

// Config says how to reach an etcd cluster.
type Config struct {
	Endpoints []string     // URLs, http or https; a bare host:port is https if TLS is set
	TLS       *tls.Config  // for https; see TLSFiles
	Logger    *slog.Logger // nil: none
	// Pin keeps the client from endpoints in another generation of the cluster; nil: any will do.
	Pin *clusterid.Pin
}

// Client has one connection to each endpoint of an etcd cluster. It is safe for concurrent use.
type Client struct {
	endpoints []*endpoint
	preferred atomic.Int32 // index of the endpoint that answered last
	hedge     time.Duration
	log       *slog.Logger
	anonymous bool // uses TLS without a client certificate
}

type endpoint struct {
	name  string
	conn  *grpc.ClientConn
	kv    etcdserverpb.KVClient
	watch etcdserverpb.WatchClient
	lease etcdserverpb.LeaseClient
}

// Dial prepares the connections without waiting for any of them; Check waits.
func Dial(cfg Config) (*Client, error) {
	if len(cfg.Endpoints) == 0 {
		return nil, errors.New("etcd: no endpoints")
	}
	c := &Client{hedge: hedgeAfter, log: cmp.Or(cfg.Logger, logging.Discard())}
	c.anonymous = cfg.TLS != nil && cfg.TLS.GetClientCertificate == nil && len(cfg.TLS.Certificates) == 0
	var errs []error
	for _, raw := range cfg.Endpoints {
		ep, err := dialEndpoint(raw, cfg.TLS, cfg.Pin)
		if err != nil {
			errs = append(errs, fmt.Errorf("etcd endpoint %q: %w", raw, err))
			continue
		}
		c.endpoints = append(c.endpoints, ep)
	}
	if len(errs) > 0 {
		return nil, errors.Join(append(errs, c.Close())...)
	}
	return c, nil
}

func dialEndpoint(raw string, tlsConfig *tls.Config, pin *clusterid.Pin) (*endpoint, error) {
	hostport, secure, err := parseEndpoint(raw, tlsConfig != nil)
	if err != nil {
		return nil, err
	}
	creds := insecure.NewCredentials()
	if secure {
		if tlsConfig == nil {
			tlsConfig = &tls.Config{MinVersion: tls.VersionTLS12}
		}
		creds = credentials.NewTLS(tlsConfig.Clone())
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(creds),
		// A member that comes back is used again within a second.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: time.Second,
		}),
		// etcd refuses pings that come more often than every 5 s. This also sets
		// TCP_USER_TIMEOUT, so that a connection on which packets vanish fails soon after the
		// next call.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}),
		// With a fixed window, gRPC does not send a ping after each answer to measure the connection.
		grpc.WithStaticConnWindowSize(1 << 20), grpc.WithStaticStreamWindowSize(1 << 20),
		grpc.WithIdleTimeout(0),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithReadBufferSize(4 << 10),
		grpc.WithWriteBufferSize(4 << 10),
	}
	if pin != nil {
		options = append(options, pin.DialOptions()...)
	}
	conn, err := grpc.NewClient("passthrough:///"+hostport, options...)
	if err != nil {
		return nil, err
	}
	return &endpoint{
		name: raw, conn: conn,
		kv: etcdserverpb.NewKVClient(conn), watch: etcdserverpb.NewWatchClient(conn), lease: etcdserverpb.NewLeaseClient(conn),
	}, nil
}

// parseEndpoint splits a URL, or a bare host:port.
func parseEndpoint(raw string, haveTLS bool) (hostport string, secure bool, err error) {
	if !strings.Contains(raw, "://") {
		if haveTLS {
			raw = "https://" + raw
		} else {
			raw = "http://" + raw
		}
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", false, err
	}
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return "", false, fmt.Errorf("scheme %q: want http or https", u.Scheme)
	case u.Hostname() == "":
		return "", false, errors.New("no host")
	case u.Path != "" && u.Path != "/", u.RawQuery != "", u.User != nil:
		return "", false, errors.New("want only scheme, host and port")
	case u.Scheme == "http" && haveTLS:
		return "", false, errors.New("http together with certificates: they would not be used; write https")
	}
	port := cmp.Or(u.Port(), "2379")
	return net.JoinHostPort(u.Hostname(), port), u.Scheme == "https", nil
}

// Endpoints returns the endpoints as configured.
func (c *Client) Endpoints() []string {
	names := make([]string, len(c.endpoints))
	for i, ep := range c.endpoints {
		names[i] = ep.name
	}
	return names
}

// Close ends all connections.
func (c *Client) Close() error {
	var errs []error
	for _, ep := range c.endpoints {
		errs = append(errs, ep.conn.Close())
	}
	return errors.Join(errs...)
}

// connect opens every connection in advance, so that hedging does not have to wait for a
// handshake.
func (c *Client) connect() {
	for _, ep := range c.endpoints {
		ep.conn.Connect()
	}
}

// Check returns nil as soon as one endpoint has answered a linearizable read, else the errors
// of all.
func (c *Client) Check(ctx context.Context) error {
	_, err := c.get(ctx, &etcdserverpb.RangeRequest{Key: []byte(Root), CountOnly: true})
	if err != nil {
		return fmt.Errorf("etcd: %w%s", err, c.maybeWithoutCertificate(err))
	}
	return nil
}

// maybeWithoutCertificate explains connections that etcd resets after the handshake. If a client certificate
// is missing, etcd says so, but a client that still writes may only see the reset.
func (c *Client) maybeWithoutCertificate(err error) string {
	reset := strings.Contains(err.Error(), "connection reset") || strings.Contains(err.Error(), "broken pipe")
	if !reset || !c.anonymous {
		return ""
	}
	return "; it may require a client certificate"
}

// Refused reports whether an error of Check will not go away by waiting, because the
// certificates do not match or this client may not read.
func Refused(err error) bool {
	if permanent(err) {
		return true
	}
	var unverified *tls.CertificateVerificationError
	// gRPC keeps only the text of a failed handshake's error.
	return errors.As(err, &unverified) || strings.Contains(err.Error(), "tls: ") || strings.Contains(err.Error(), "x509: ")
}
