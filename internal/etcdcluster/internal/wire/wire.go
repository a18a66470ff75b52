package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
)

// Hostname returns the host of a URL.
func Hostname(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return text
	}
	return u.Hostname()
}

// ParseURL accepts https://IP:PORT, and http://IP:PORT for loopback addresses.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, err
	}
	ap, err := netip.ParseAddrPort(u.Host)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%q: want https://IP:PORT", text)
	case u.Path != "" || u.RawQuery != "" || u.User != nil:
		return nil, fmt.Errorf("%q: want https://IP:PORT and nothing more", text)
	case u.Scheme == "https", u.Scheme == "http" && ap.Addr().IsLoopback():
		return u, nil
	default:
		return nil, fmt.Errorf("%q: must be https, for %s is not a loopback address", text, ap.Addr())
	}
}

// ID returns an ID in etcd's notation.
func ID(id uint64) string { return fmt.Sprintf("%x", id) }

// OneLine collapses all white space in s.
func OneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// ListenerError explains a value from embed.Etcd.Err, which is nil if a listener was closed.
func ListenerError(err error) error {
	if err == nil {
		return errors.New("a listener ended")
	}
	return err
}

// Dial returns a connection on which calls fail immediately if nobody listens. etcd's own client
// would retry until its deadline.
func Dial(endpoint string, tlsConfig *tls.Config) (*grpc.ClientConn, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, fmt.Errorf("endpoint %q: %w", endpoint, err)
	}
	if u.Scheme == "unix" {
		return grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	if u.Host == "" {
		return nil, fmt.Errorf("endpoint %q: want https://HOST:PORT", endpoint)
	}
	creds := insecure.NewCredentials()
	if u.Scheme == "https" {
		if tlsConfig == nil {
			return nil, fmt.Errorf("endpoint %s: no certificates given", endpoint)
		}
		creds = credentials.NewTLS(tlsConfig.Clone())
	}
	return grpc.NewClient("passthrough:///"+u.Host, grpc.WithTransportCredentials(creds))
}

// HostPort returns the HOST:PORT of a URL.
func HostPort(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return endpoint
	}
	return u.Host
}

// FirstURL returns the first of urls, or "".
func FirstURL(urls []string) string {
	if len(urls) == 0 {
		return ""
	}
	return urls[0]
}

// MemberName returns a member's name, or its ID if it has none.
func MemberName(cluster api.Cluster, id types.ID) string {
	if m := cluster.Member(id); m != nil && m.Name != "" {
		return m.Name
	}
	return id.String()
}

// ClientName returns the common name in the verified certificate of a call's client, or "".
func ClientName(ctx context.Context) string { return ClientSubject(ctx).CommonName }

// ClientSubject returns the subject of the verified certificate of a call's client. It is empty without one.
func ClientSubject(ctx context.Context) pkix.Name {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok && len(info.State.VerifiedChains) > 0 {
			return info.State.VerifiedChains[0][0].Subject
		}
	}
	return pkix.Name{}
}
