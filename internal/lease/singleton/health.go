package singleton

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/sleep"
)

// The defaults of HealthConfig.
const (
	DefaultHealthEvery   = time.Second
	DefaultHealthTimeout = time.Second
	DefaultHealthFails   = 3
	DefaultHealthGrace   = 30 * time.Second
)

// slowProbeFactor is how many failed probes count as one while the work is only slow.
const slowProbeFactor = 30

// HealthConfig says how to probe the work.
type HealthConfig struct {
	URL     string        // http or https; the work is healthy if it answers 2xx
	Every   time.Duration // between two probes; default 1s
	Timeout time.Duration // of one probe; default 1s
	Fails   int           // failed probes in a row that mean unhealthy; default 3
	// Grace is how long after the start failures do not count. It ends early with the first
	// healthy answer. Default 30s.
	Grace    time.Duration
	CAFile   string // for https; empty: the machine's CAs
	Insecure bool   // do not verify https; only for loopback addresses
	// Slow reports whether the work may only be slow, because the machine is overloaded. It then gets
	// slowProbeFactor times as many probes to start, or to answer in time. nil: the machine is never overloaded.
	Slow func() bool
}

// Health probes a URL.
type Health struct {
	cfg    HealthConfig
	client *http.Client
}

// NewHealth returns an error if cfg is invalid.
func NewHealth(cfg HealthConfig) (*Health, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil {
		return nil, fmt.Errorf("health URL: %w", err)
	}
	if !isHTTP(u) {
		return nil, fmt.Errorf("health URL %q: want http://… or https://…", cfg.URL)
	}
	tlsConfig, err := clientTLS(u, "health", cfg.CAFile, cfg.Insecure)
	if err != nil {
		return nil, err
	}
	cfg.Every = cmp.Or(cfg.Every, DefaultHealthEvery)
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultHealthTimeout)
	cfg.Grace = cmp.Or(cfg.Grace, DefaultHealthGrace)
	cfg.Fails = cmp.Or(cfg.Fails, DefaultHealthFails)
	if cfg.Every < 0 || cfg.Timeout < 0 || cfg.Fails < 0 || cfg.Grace < 0 {
		return nil, errors.New("health: negative times or counts")
	}
	client := health.NewClient(tlsConfig)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Health{cfg: cfg, client: client}, nil
}

// isHTTP reports whether u is an http or https URL with a host.
func isHTTP(u *url.URL) bool {
	known := u.Scheme == "http" || u.Scheme == "https"
	return known && u.Host != ""
}

// with returns a Health with other times or counts.
func (h *Health) with(change func(*HealthConfig)) *Health {
	other := *h
	change(&other.cfg)
	return &other
}

// Probe sends one request. It fails if there is no answer within the timeout.
func (h *Health) Probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, h.cfg.URL, nil)
	if err != nil {
		return err
	}
	resp, err := h.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 200))
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	return nil
}

// await probes until the answer is good. It returns false if ctx ends first.
func (h *Health) await(ctx context.Context, log *slog.Logger) bool {
	defer h.client.CloseIdleConnections()
	for first := true; ; first = false {
		err := h.Probe(ctx)
		if err == nil {
			return true
		}
		if first {
			log.Info("the work waits for what it needs", "url", h.cfg.URL, "err", err)
		}
		if !sleep.For(ctx, h.cfg.Every) {
			return false
		}
	}
}

// watch probes until ctx ends or the work is unhealthy. In that case it sends the reason to sick.
// It calls probed, if not nil, with the result of each probe. Failures do not count while
// suspended, if not nil, returns true.
func (h *Health) watch(ctx context.Context, sick chan<- error, probed func(error), suspended func() bool) {
	defer h.client.CloseIdleConnections()
	fails, excused, seen := 0, 0, false
	grace := time.Now().Add(h.cfg.Grace)
	for sleep.For(ctx, h.cfg.Every) {
		err := h.Probe(ctx)
		if ctx.Err() != nil {
			return
		}
		call(probed, err)
		startingOrLate := !seen || errors.Is(err, context.DeadlineExceeded)
		switch {
		case err == nil:
			fails, excused, seen = 0, 0, true
			continue
		case !seen && time.Now().Before(grace), suspended != nil && suspended():
			continue
		case startingOrLate && h.cfg.Slow != nil && h.cfg.Slow():
			excused++
			if excused%slowProbeFactor != 0 {
				continue
			}
		}
		fails++
		if fails >= h.cfg.Fails {
			sick <- fmt.Errorf("%d probes in a row: %w", fails+excused-excused/slowProbeFactor, err)
			return
		}
	}
}

// Stopped returns nil if no process listens at the URL's address any more. Only a refused
// connection proves that; a missing answer does not.
func (h *Health) Stopped(ctx context.Context) error {
	u, err := url.Parse(h.cfg.URL)
	if err != nil {
		return err
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	dialer := net.Dialer{Timeout: h.cfg.Timeout}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), port))
	switch {
	case err == nil:
		_ = conn.Close()
		return fmt.Errorf("%s still listens", u.Host)
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil
	default:
		return err
	}
}
