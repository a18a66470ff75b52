package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/watchdog"
)

// Probes has the HTTP clients and the checks for one master.
type Probes struct {
	cluster   *config.Cluster
	self      config.Master
	APIServer *http.Client
	Admin     *http.Client // may read an API server's metrics
	Etcd      *http.Client
	TLS       *tls.Config // verifies API servers
	AdminTLS  *tls.Config // also has Admin's certificate
}

// New reads the certificates that the probes need.
func New(c *config.Cluster, self config.Master, l layout.Layout) (*Probes, error) {
	tlsConfig, err := pki.ClientTLS(pki.Files{CA: filepath.Join(l.PKI(), "ca.crt"), ServerName: pki.APIServerName})
	if err != nil {
		return nil, err
	}
	// Few certificates may read an API server's metrics; the one that it uses for kubelets may.
	adminConfig, err := pki.ClientTLS(pki.Files{
		CA: filepath.Join(l.PKI(), "ca.crt"), ServerName: pki.APIServerName,
		Cert: filepath.Join(l.PKI(), "apiserver-kubelet-client.crt"), Key: filepath.Join(l.PKI(), "apiserver-kubelet-client.key"),
	})
	if err != nil {
		return nil, err
	}
	return &Probes{
		cluster: c, self: self, APIServer: health.NewClient(tlsConfig), Admin: health.NewClient(adminConfig.Clone()), Etcd: health.NewClient(nil),
		TLS: tlsConfig, AdminTLS: adminConfig,
	}, nil
}

// APIServerReady returns an error unless this master's API server is ready within a second.
func (p *Probes) APIServerReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return p.ready(ctx, p.self)
}

// Handshake returns a probe that needs a verified TLS handshake at address, directly or through a
// balancer.
func (p *Probes) Handshake(address string) health.Check { return watchdog.Handshake(p.TLS, address) }

// ready asks one master's API server whether it is ready.
func (p *Probes) ready(ctx context.Context, m config.Master) error {
	return watchdog.HTTP(p.APIServer, kube.APIServerHealth(p.cluster, m).Ready)(ctx)
}

// OtherAPIServerReady returns nil if another master's API server is ready.
func (p *Probes) OtherAPIServerReady(ctx context.Context) error { return p.anyOther(ctx, p.ready) }

// AnyAPIServer returns nil if any API server is ready: our own or, if that is slow, another one. A handshake
// would not do, because a balancer lets its clients wait for a server that is starting.
func (p *Probes) AnyAPIServer(ctx context.Context) error {
	own, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if p.ready(own, p.self) == nil {
		return nil
	}
	return p.OtherAPIServerReady(ctx)
}

// anyOther returns nil if check succeeds for one of the other masters. It asks all in parallel.
func (p *Probes) anyOther(ctx context.Context, check func(context.Context, config.Master) error) error {
	others := p.cluster.OtherMasters(p.self.Name)
	if len(others) == 0 {
		return errors.New("there is no other master")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(others))
	var wg sync.WaitGroup
	for i, m := range others {
		wg.Go(func() {
			if err := check(ctx, m); err != nil {
				errs[i] = fmt.Errorf("%s: %w", m.Name, err)
				return
			}
			cancel()
		})
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// APIServerGoroutines counts our API server's goroutines if there is a limit for them. Its
// metrics have several megabytes, so it is asked once a minute.
func (p *Probes) APIServerGoroutines(l config.Limit) func(context.Context) (int, error) {
	if l.Goroutines == 0 {
		return nil
	}
	ask := watchdog.Goroutines(p.Admin, "https://"+p.cluster.APIServerAddress(p.self)+"/metrics")
	var (
		mu   sync.Mutex // a new process must not wait for a call that hangs in the old one
		at   time.Time
		last int
	)
	return func(ctx context.Context) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(at) < time.Minute {
			return last, nil
		}
		n, err := ask(ctx)
		if err == nil {
			at, last = time.Now(), n
		}
		return n, err
	}
}

// MetricsURL returns the URL of a path on one of this master's metrics ports.
func (p *Probes) MetricsURL(port int, path string) string {
	return "http://" + net.JoinHostPort(p.self.MetricsAddress(), strconv.Itoa(port)) + path
}
