package report

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/support"
)

// shownMetrics exposes the metrics of each of this master's programs, which listen on the
// loopback address, at MetricsPath followed by the program's name. So a remote Prometheus needs
// one address and one certificate. Each program has its own path, so that one that hangs does not
// delay the others.
func (a *Agent) shownMetrics() (map[string]http.Handler, error) {
	dir := a.cfg.Layout.PKI()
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
	for _, s := range master.MetricsSources(a.cfg.Cluster, a.self) {
		var h http.Handler
		switch {
		case s.Program == master.Agent:
			h = promhttp.HandlerFor(a.registry, promhttp.HandlerOpts{})
		case s.Elsewhere:
			h = passOn(s, self, true, a.cfg.Logger)
		default:
			h = passOn(s, conf, a.isSpare, a.cfg.Logger)
		}
		shown["GET "+master.MetricsPath+s.Program] = h
	}
	return shown, nil
}

// passOn fetches a program's metrics on request. mayMiss means that the program may not be
// running here, so that no answer is not an error.
func passOn(s master.MetricsSource, conf *tls.Config, mayMiss bool, log *slog.Logger) http.Handler {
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

// handlers are for other masters only: programs for an upgrade, drills, this machine's figures of the
// last week, and its part of `hactl support`.
func (a *Agent) handlers() map[string]http.Handler {
	c, name, l := a.cfg.Cluster, a.self.Name, a.cfg.Layout
	all := artifacts.Handlers(c.Kubernetes.BinDir, artifacts.HactlStoreIn(c.Kubernetes.BinDir))
	maps.Copy(all, job.Handlers(c, l))
	all["POST "+drill.Path], all["DELETE "+drill.Path] = a.drills, a.drills
	all["GET "+api.PathTrends] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, l.TrendsFile()) })
	all["GET "+support.Path] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		units, err := master.CommandLines(c, name, l)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/x-tar")
		err = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(support.PartTimeout))
		if err := errors.Join(err, support.Host{Cluster: c, Name: name, Layout: l, Units: units}.Part(r.Context(), w)); err != nil {
			a.cfg.Logger.Warn("hactl support did not get everything from this master", "err", err)
		}
	})
	return all
}
