package standby

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

// rereadEvery is how old the kubeconfig and its certificates may be when a request is sent.
const rereadEvery = time.Second

// upstream sends requests to the server of a kubeconfig, as its user. It follows renewed certificates.
type upstream struct {
	kubeconfig string

	mu     sync.Mutex
	readAt time.Time
	route  *route // nil: not read yet
}

// route is the connection for one content of the kubeconfig.
type route struct {
	from      pki.Kubeconfig
	server    *url.URL
	transport *http.Transport
}

func (u *upstream) RoundTrip(r *http.Request) (*http.Response, error) {
	route, err := u.current()
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = route.server.Scheme, route.server.Host, ""
	return route.transport.RoundTrip(r)
}

// current returns the route for the files as they are, or the last route that worked: during a renewal,
// certificate and key do not match for a moment.
func (u *upstream) current() (*route, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.route != nil && time.Since(u.readAt) < rereadEvery {
		return u.route, nil
	}
	u.readAt = time.Now()
	k, err := pki.ReadKubeconfig(u.kubeconfig)
	unchanged := u.route != nil && reflect.DeepEqual(k, u.route.from)
	if err == nil && !unchanged {
		var next *route
		if next, err = newRoute(k); err == nil {
			u.route = next // the old connection ends with its last watch
		}
	}
	if u.route == nil {
		return nil, err
	}
	return u.route, nil
}

func newRoute(k pki.Kubeconfig) (*route, error) {
	server, err := url.Parse(k.Server)
	if err != nil || server.Scheme != "https" || server.Host == "" || len(server.Path) > 1 {
		return nil, fmt.Errorf("kubeconfig: server %q: want https://HOST:PORT", k.Server)
	}
	conf, err := k.TLS()
	if err != nil {
		return nil, err
	}
	return &route{from: k, server: server, transport: &http.Transport{ // the times are client-go's
		TLSClientConfig: conf, ForceAttemptHTTP2: true, DisableCompression: true,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 90 * time.Second,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 30 * time.Second, PingTimeout: 15 * time.Second},
	}}, nil
}
