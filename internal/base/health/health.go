// Package health serves /livez, /readyz and /metrics for a daemon, and runs health checks: one
// that hangs has failed. NewClient is the prober's side.
package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Check returns nil if what it checks is healthy. It should return when its context ends, but
// Run does not rely on that.
type Check func(ctx context.Context) error

// CheckTimeout is how long each check may take during a request to /livez or /readyz.
const CheckTimeout = 2 * time.Second

// Endpoints is what a daemon reports about itself. With the zero value, /livez and /readyz
// answer 200.
type Endpoints struct {
	Live     map[string]Check    // for /livez: if one fails, the daemon should be restarted
	Ready    map[string]Check    // for /readyz: if one fails, the daemon should get no traffic
	Gatherer prometheus.Gatherer // for /metrics; nil: no such path
}

// Run calls all checks at the same time and returns their errors by name. A check that has not
// returned after timeout has failed; Run does not wait for its goroutine.
func Run(ctx context.Context, checks map[string]Check, timeout time.Duration) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var (
		mu  sync.Mutex
		got = make(map[string]error, len(checks))
		wg  sync.WaitGroup
	)
	for name, check := range checks {
		wg.Go(func() {
			err := runOne(ctx, check)
			mu.Lock()
			defer mu.Unlock()
			got[name] = err
		})
	}
	wg.Wait()
	return got
}

func runOne(ctx context.Context, check Check) error {
	done := make(chan error, 1)
	go func() { done <- check(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("no answer: %w", ctx.Err())
	}
}

// Handler serves /livez, /readyz (both with ?verbose) and /metrics.
func Handler(e Endpoints) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", checksHandler(e.Live))
	mux.HandleFunc("GET /readyz", checksHandler(e.Ready))
	if e.Gatherer != nil {
		mux.Handle("GET /metrics", metricsHandler(e.Gatherer))
	}
	return mux
}

// metricsHandler serves the metrics. The watchdog often asks for the number of goroutines alone.
// That request skips gathering, which reads files and stops the world.
func metricsHandler(g prometheus.Gatherer) http.HandlerFunc {
	const goroutines = "go_goroutines"
	few := prometheus.NewRegistry()
	few.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: goroutines, Help: "Number of goroutines that currently exist."},
		func() float64 { return float64(runtime.NumGoroutine()) }))
	all, one := promhttp.HandlerFor(g, promhttp.HandlerOpts{}), promhttp.HandlerFor(few, promhttp.HandlerOpts{DisableCompression: true})
	return func(w http.ResponseWriter, r *http.Request) {
		if slices.Equal(r.URL.Query()["name[]"], []string{goroutines}) {
			one.ServeHTTP(w, r)
			return
		}
		all.ServeHTTP(w, r)
	}
}

func checksHandler(checks map[string]Check) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		results := Run(r.Context(), checks, CheckTimeout)
		var b strings.Builder
		ok := true
		for _, name := range slices.Sorted(maps.Keys(results)) {
			if err := results[name]; err != nil {
				ok = false
				fmt.Fprintf(&b, "[-]%s: %v\n", name, err)
			} else {
				fmt.Fprintf(&b, "[+]%s ok\n", name)
			}
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, verbose := r.URL.Query()["verbose"]
		switch {
		case !ok:
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, b.String())
		case verbose:
			fmt.Fprint(w, b.String()+"ok\n")
		default:
			fmt.Fprint(w, "ok")
		}
	}
}

// Serve serves e on ln until ctx ends. Then it closes ln and returns nil.
func Serve(ctx context.Context, ln net.Listener, e Endpoints) error {
	srv := &http.Server{
		Handler:           Handler(e),
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    1 << 16,
	}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve health on %s: %w", ln.Addr(), err)
	}
	return nil
}
