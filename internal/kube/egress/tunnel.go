package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/pki"
)

// Tunnels is a node's end: it offers a tunnel to every master, and dials for them.
type Tunnels struct {
	// Settings is the file with the Settings. It is followed; while it is missing there are no tunnels.
	Settings string
	// Cert is the file with the kubelet's client certificate and its key, CA that of the cluster's CAs.
	// Both are read for each new tunnel, and need not exist yet.
	Cert, CA string
	Logger   *slog.Logger

	timing timing
	dial   func(ctx context.Context, target string) (net.Conn, error) // nil: dialWatched
	ranges atomic.Pointer[Ranges]
}

// Run keeps the tunnels open until ctx ends.
func (t *Tunnels) Run(ctx context.Context) {
	t.timing = t.timing.orDefaults()
	if t.dial == nil {
		t.dial = dialWatched
	}
	var all sync.WaitGroup
	defer all.Wait()
	offers, last := map[netip.AddrPort]context.CancelFunc{}, ""
	for range sleep.Rounds(ctx, t.timing.recheck) {
		s, err := ReadSettings(t.Settings)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			if err.Error() != last {
				t.Logger.Warn("the old settings stay in use", "err", err)
			}
			last = err.Error()
			continue
		}
		last = ""
		t.ranges.Store(&s.Ranges)
		for master, withdraw := range offers {
			if !slices.Contains(s.Masters, master) {
				withdraw()
				delete(offers, master)
			}
		}
		for _, master := range s.Masters {
			if offers[master] == nil {
				ctx, withdraw := context.WithCancel(ctx)
				offers[master] = withdraw
				all.Go(func() { t.offer(ctx, master.String()) })
			}
		}
	}
}

// offer opens a tunnel to master whenever that wants one, until ctx ends.
func (t *Tunnels) offer(ctx context.Context, master string) {
	log := t.Logger.With("master", master)
	again := backoff.Backoff{Max: 2 * time.Second}
	// A node that was turned away keeps its pace while the master is down, so that thousands of them do
	// not greet it at once when it is back.
	var pace time.Duration
	for failing := false; ctx.Err() == nil; sleep.For(ctx, max(pace, again.Next())) {
		w, wait, err := t.connect(ctx, master)
		if err != nil {
			if !failing && ctx.Err() == nil {
				log.Warn("cannot open a tunnel", "err", err)
			}
			failing = true
			continue
		}
		failing, pace = false, wait
		if wait > 0 {
			_ = w.Close()
			continue
		}
		log.Info("a tunnel is open")
		began := time.Now()
		log.Info("a tunnel is closed", "err", t.serve(ctx, w))
		if time.Since(began) > again.Max { // else two machines may have one name, and displace each other
			again.Reset()
		}
	}
}

// connect authenticates to master, and returns its verdict.
func (t *Tunnels) connect(ctx context.Context, master string) (w *wire, wait time.Duration, err error) {
	cfg, err := clientTLS(pki.Files{Cert: t.Cert, Key: t.Cert, CA: t.CA}, protocol)
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, t.timing.dial)
	defer cancel()
	// With this limit, the pauses between the kernel's own attempts stay short.
	raw, err := (&net.Dialer{Timeout: t.timing.pong}).DialContext(ctx, "tcp", master)
	if err != nil {
		return nil, 0, err
	}
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	w = newWire(tls.Client(raw, cfg))
	if wait, err = readVerdict(w); err != nil {
		_ = w.Close()
		return nil, 0, err
	}
	return w, wait, nil
}

// serve answers a master's requests until the tunnel ends.
func (t *Tunnels) serve(ctx context.Context, w *wire) error {
	defer w.Close()
	cas, err := pki.Authorities(t.CA)
	if err != nil {
		return err
	}
	srv := &http.Server{
		Handler: http.HandlerFunc(t.forward), ReadHeaderTimeout: t.timing.dial,
		ErrorLog: slog.NewLogLogger(t.Logger.Handler(), slog.LevelDebug),
	}
	srv.Protocols, srv.HTTP2 = t.timing.http2()
	_ = srv.Serve(&single{wire: w}) // it returns at once, and goes on serving w
	return w.hold(ctx, t.timing.recheck, cas, func() error { return nil })
}

// single is a listener that has one connection.
type single struct {
	wire  *wire
	taken bool
}

func (s *single) Accept() (net.Conn, error) {
	if s.taken {
		return nil, net.ErrClosed
	}
	s.taken = true
	return s.wire, nil
}

func (s *single) Close() error   { return nil }
func (s *single) Addr() net.Addr { return s.wire.LocalAddr() }
