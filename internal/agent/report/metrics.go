package report

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
)

// Metrics exposes the metrics of each of this master's processes, which listen on the
// loopback address, at MetricsPath followed by the process's name. So a remote Prometheus needs
// one address and one certificate. Each process has its own path, so that one that hangs does not
// delay the others.
type Metrics struct {
	Cluster *config.Cluster
	Self    config.Master
	Layout  layout.Layout
	IsSpare bool                // only the agent runs on this machine
	Own     prometheus.Gatherer // the agent's metrics
	Logger  *slog.Logger
}

// Handlers returns the handlers by pattern.
func (m *Metrics) Handlers() (map[string]http.Handler, error) {
	dir := m.Layout.PKI()
	conf, err := pki.ClientTLS(pki.Files{
		CA: filepath.Join(dir, "ca.crt"), ServerName: pki.APIServerName,
		Cert: filepath.Join(dir, "apiserver-kubelet-client.crt"), Key: filepath.Join(dir, "apiserver-kubelet-client.key"),
	})
	if err != nil {
		return nil, err
	}
	self := conf.Clone()
	self.InsecureSkipVerify = true //nolint:gosec // on the loopback address, with a certificate for clients; nothing is sent
	shown := map[string]http.Handler{}
	for _, s := range m.Cluster.MetricsSources(m.Self) {
		var h http.Handler
		switch {
		case s.Program == master.Agent:
			h = promhttp.HandlerFor(m.Own, promhttp.HandlerOpts{})
		case s.Elsewhere:
			h = passOn(s, self, true, m.Logger)
		default:
			h = passOn(s, conf, m.IsSpare, m.Logger)
		}
		shown["GET "+config.MetricsPath+s.Program] = h
	}
	return shown, nil
}

// passOn fetches a process's metrics on request. mayMiss means that the process may not be
// running here, so that no answer is not an error.
func passOn(s config.MetricsSource, conf *tls.Config, mayMiss bool, log *slog.Logger) http.Handler {
	scheme := "http"
	if s.Kubernetes {
		scheme = "https"
	}
	return &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: conf, MaxIdleConnsPerHost: 1, IdleConnTimeout: time.Minute, DisableCompression: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.Path, r.Out.URL.RawQuery = scheme, s.Address, "/metrics", ""
			r.Out.Host, r.Out.Header = "", http.Header{}
			for _, name := range []string{"Accept", "Accept-Encoding"} {
				r.Out.Header[name] = r.In.Header[name]
			}
		},
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if mayMiss && errors.Is(err, syscall.ECONNREFUSED) {
				w.Header().Set("Content-Type", "text/plain; version=0.0.4")
				return
			}
			http.Error(w, s.Program+": "+err.Error(), http.StatusBadGateway)
		},
	}
}
