package dev

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/child"
)

// start starts the hosts in stopped, all simultaneously. The masters in setUp run bootstrap like
// real machines, and all other hosts only boot. If restores is set, the first master restores the
// backup instead, and the timeout only begins once that has been read.
func (f *Directory) start(ctx context.Context, stopped []string, setUp map[string]setUp, restores bool, cfg Config) error {
	cfg.Report = shareReports(cfg.Report)
	g, all := errgroup.WithContext(ctx)
	hosts := f.Hosts()
	if restores {
		hosts = hosts[1:]
		restored := make(chan struct{})
		g.Go(func() error { return f.restoreFirst(all, cfg, func() { close(restored) }) })
		select {
		case <-restored:
		case <-all.Done():
			return cmp.Or(g.Wait(), context.Cause(ctx))
		}
	}
	limited, cancel := context.WithTimeoutCause(all, cfg.setUpTimeout(), errNotReady)
	defer cancel()
	for _, host := range hosts {
		switch run := setUp[host]; {
		case run != nil:
			g.Go(func() error { return run(limited, f.bootstrapConfig(host, cfg)) })
		case slices.Contains(stopped, host):
			g.Go(func() error { return f.boot(limited, host, cfg) })
		}
	}
	err := g.Wait()
	outOfTime := ctx.Err() != nil || errors.Is(limited.Err(), context.DeadlineExceeded)
	if err != nil && outOfTime {
		return f.notReady(limited, cfg, nil, nil, err)
	}
	return err
}

// reportFunc asks the whole cluster for its status.
type reportFunc func(context.Context, *Directory) (*status.Report, error)

// reportMaxAge is how long masters that wait simultaneously share a report. Making one takes CPU
// time from the API servers that they wait for.
const reportMaxAge = 500 * time.Millisecond

// shareReports returns a reportFunc that reuses recent results of ask.
func shareReports(ask reportFunc) reportFunc {
	var (
		mu   sync.Mutex
		last *status.Report
		made time.Time
	)
	return func(ctx context.Context, f *Directory) (*status.Report, error) {
		mu.Lock()
		defer mu.Unlock()
		if last != nil && time.Since(made) < reportMaxAge {
			return last, nil
		}
		report, err := ask(ctx, f)
		if err == nil && ctx.Err() == nil { // otherwise it describes the cancellation
			last, made = report, time.Now()
		}
		return report, err
	}
}

// setUp is a command that makes a machine a master.
type setUp func(context.Context, converge.Config) error

// bootstrapMaster is hactl bootstrap. The first master creates the cluster, and the others join as learners.
func bootstrapMaster(ctx context.Context, cfg converge.Config) error {
	_, err := bootstrap.Run(ctx, cfg)
	return err
}

// rejoin is hactl join for a master that has been given the cluster's keys.
func rejoin(ctx context.Context, cfg converge.Config) error {
	_, err := bootstrap.Rejoin(ctx, cfg)
	return err
}

// bootstrapConfig is bootstrap's configuration for one master. There are no preflight checks: they
// are about a machine of its own, with root and systemd.
func (f *Directory) bootstrapConfig(name string, cfg Config) converge.Config {
	return converge.Config{
		Layout: f.Layout(name), Name: name, Hactl: cfg.Programs.Hactl, Podmaster: cfg.Programs.Podmaster,
		Host: child.NewHost(f.Layout(name), func(ctx context.Context) error {
			return f.startHost(ctx, name, cfg.Programs.Hactl, "--idle")
		}),
		Report:   func(ctx context.Context, _ *config.Cluster) (*status.Report, error) { return cfg.Report(ctx, f) },
		Progress: prefixed{name + ": ", cfg.Progress},
	}
}

// boot starts a host's supervisor with all of its units. The endpoint's balancer first waits for
// the CA, which a new cluster has yet to create.
func (f *Directory) boot(ctx context.Context, host string, cfg Config) error {
	for host == EndpointHost && !ondisk.Exists(filepath.Join(f.Layout(host).PKI(), "ca.crt")) {
		if !sleep.For(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	if err := f.startHost(ctx, host, cfg.Programs.Hactl); err != nil {
		return fmt.Errorf("start %s: %w", host, err)
	}
	fmt.Fprintf(cfg.Progress, "%s: started\n", host)
	return nil
}

// prefixed writes a prefix before every line. Each Write must consist of whole lines.
type prefixed struct {
	prefix string
	w      io.Writer
}

func (p prefixed) Write(text []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(text) {
		out = append(append(out, p.prefix...), line...)
	}
	_, err := p.w.Write(out)
	return len(text), err
}

// lockedWriter lets several goroutines share a writer.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(text)
}
