package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// Limits of the server. The CLI gives a call one second, so AnswerTimeout only limits how long a
// slow source can keep its resources.
const (
	headerTimeout = 5 * time.Second // also for the TLS handshake
	readTimeout   = 10 * time.Second
	writeTimeout  = 30 * time.Second
	idleTimeout   = time.Minute
	stopTimeout   = 2 * time.Second
	maxHeader     = 16 << 10
	maxBody       = 64 << 10
	// AnswerTimeout limits how long a function of Config may take.
	AnswerTimeout = 5 * time.Second
)

// Config is what a Server needs.
type Config struct {
	// Listener is for masters and the CLI, usually on port 9443. Nil: only Local.
	Listener net.Listener
	// TLS is for Listener; see ServerTLS. Required with it.
	TLS *tls.Config
	// Masters are the addresses of the cluster's masters, for whose connections to Listener some
	// room is reserved.
	Masters []netip.Addr
	// Local is a unix socket that only root can open; see ListenUnix. Nil: only Listener.
	Local net.Listener

	// Node answers GET /v1/node. Required. Its Time is set again when it returns.
	Node func(ctx context.Context) (*status.Node, error)
	// DataStatus answers GET /v1/etcd/holding. Nil: the path does not exist.
	DataStatus func(ctx context.Context) (etcddata.DataStatus, error)
	// Generation answers GET /v1/generation. Nil: the path does not exist.
	Generation func(ctx context.Context) (etcddata.ReportedGeneration, error)
	// History answers GET /v1/etcd/history, and Discard POST /v1/etcd/discard. Nil: the path does not exist.
	History func(ctx context.Context, index uint64) (etcddata.History, error)
	Discard func(etcddata.Discard) error
	// Control answers POST /v1/etcd/control. Nil: the path does not exist.
	Control func(context.Context, Control) error
	// Missing answers GET /v1/missing. Nil: the path does not exist.
	Missing func(ctx context.Context) (Missing, error)
	// Master is this master's name, for the answers that contain it.
	Master string
	// Watchdog serves /v1/watchdog. Nil: the path does not exist.
	Watchdog Watchdog
	// Events answers GET /v1/events. Nil: the path does not exist.
	Events func(ctx context.Context, q event.Query) ([]event.Event, error)
	// Health answers /livez, /readyz and /metrics.
	Health health.Endpoints
	// Handlers are further paths, by their pattern (see http.ServeMux), with the same access
	// control.
	Handlers map[string]http.Handler
	// ReaderHandlers are paths that readers may use as well: clients with the organization pki.OrgReaders
	// in a certificate of ReadersCA. They may use nothing else.
	ReaderHandlers map[string]http.Handler
	// ReadersCA returns the CAs that currently sign readers' certificates; nil: there are no
	// readers.
	ReadersCA func() []*x509.Certificate

	Logger     *slog.Logger          // nil: silent
	Registerer prometheus.Registerer // nil: no metrics
}

// Server is the agent's API. Make it with New.
type Server struct {
	cfg Config
	met *metrics
	mux *http.ServeMux

	shown *http.ServeMux // what readers may use
}

// New checks the configuration. It does not listen yet.
func New(cfg Config) (*Server, error) {
	var faults []error
	if cfg.Listener == nil && cfg.Local == nil {
		faults = append(faults, errors.New("api: Listener or Local is required"))
	}
	if cfg.Listener != nil && cfg.TLS == nil {
		faults = append(faults, errors.New("api: TLS is required with Listener"))
	}
	if cfg.TLS != nil && cfg.TLS.ClientAuth != tls.RequireAndVerifyClientCert {
		faults = append(faults, errors.New("api: TLS must require and verify client certificates"))
	}
	if cfg.Node == nil {
		faults = append(faults, errors.New("api: Node is required"))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	met, err := newMetrics(cfg.Registerer)
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, met: met, mux: http.NewServeMux()}
	s.routes()
	return s, nil
}

// Run serves until ctx ends, then gives running requests a moment to finish, and closes the
// listeners. It returns nil after a clean stop.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	if s.cfg.Listener != nil {
		conf := s.cfg.TLS
		if s.cfg.ReadersCA != nil {
			conf = withReaders(conf, s.cfg.ReadersCA)
		}
		g.Go(func() error {
			return s.serve(ctx, tls.NewListener(limitConns(s.cfg.Listener, s.cfg.Masters), conf), s.limited(http.HandlerFunc(s.admitted)))
		})
	}
	if s.cfg.Local != nil {
		g.Go(func() error { return s.serve(ctx, s.cfg.Local, s.limited(s.mux)) })
	}
	return g.Wait()
}

func (s *Server) serve(ctx context.Context, ln net.Listener, h http.Handler) error {
	srv := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ConnContext:       rememberConn,
		// Failed handshakes are the clients' fault, so they are only logged for debugging.
		ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if srv.Shutdown(grace) != nil {
			_ = srv.Close()
		}
	})
	err := srv.Serve(ln)
	if stop() { // Serve returned on its own
		_ = srv.Close()
		return fmt.Errorf("serve the API on %s: %w", ln.Addr(), err)
	}
	<-stopped
	if !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the API on %s: %w", ln.Addr(), err)
	}
	return nil
}
