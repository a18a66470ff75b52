package agent

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/vip/link"
)

// metricsHandlers exposes the metrics of each of this master's processes, which listen on the
// loopback address, at MetricsPath followed by the process's name. So a remote Prometheus needs
// one address and one certificate. Each process has its own path, so that one that hangs does not
// delay the others.
func (a *Agent) metricsHandlers() map[string]http.Handler {
	conf := a.Probes.AdminTLS
	unverified := conf.Clone()
	unverified.InsecureSkipVerify = true //nolint:gosec // on the loopback address, with a certificate for clients; nothing is sent
	handlers := map[string]http.Handler{}
	for _, s := range a.Cluster.MetricsSources(a.Self) {
		var h http.Handler
		switch {
		case s.Program == master.Agent:
			h = promhttp.HandlerFor(a.registry, promhttp.HandlerOpts{})
		case s.Elsewhere:
			h = proxyMetrics(s, unverified, true, a.Logger)
		default:
			h = proxyMetrics(s, conf, a.IsSpare, a.Logger)
		}
		handlers["GET "+config.MetricsPath+s.Program] = h
	}
	return handlers
}

// proxyMetrics fetches a process's metrics on request. optional means that the process may not be
// running here, so that no answer is not an error.
func proxyMetrics(s config.MetricsSource, conf *tls.Config, optional bool, log *slog.Logger) http.Handler {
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
			if optional && errors.Is(err, syscall.ECONNREFUSED) {
				w.Header().Set("Content-Type", "text/plain; version=0.0.4")
				return
			}
			http.Error(w, s.Program+": "+err.Error(), http.StatusBadGateway)
		},
	}
}

// registerVIP adds a gauge for each of f's virtual IPs. It asks the kernel, not the lease, so it also
// shows a holder whose process hangs, and two masters with the same address.
func registerVIP(reg prometheus.Registerer, f config.FrontDoor, self config.Master) {
	for _, p := range link.Places(f, self) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hactl_vip_present", Help: "1 while this master has the virtual IP.", ConstLabels: prometheus.Labels{"address": p.Address.String()},
		}, func() float64 {
			l, err := p.Find()
			return health.Bool(err == nil && l.Has)
		}))
	}
}
