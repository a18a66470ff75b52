package lb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/listen"
	"github.com/hactl/hactl/internal/lb/pool"
)

// Balancer is a load balancer. Make it with New, then Run it once.
type Balancer struct {
	cfg     Config
	log     *slog.Logger
	engine  *dataplane.Engine
	pool    *pool.Pool[*dataplane.Target]
	own     listen.Addresses
	started time.Time
	version string // finding it parses the list of all modules

	mu                  sync.Mutex
	members             map[string]*member // by member.key
	byTarget            atomic.Pointer[map[*dataplane.Target]*member]
	list                []Backend        // in use, with host names
	listErr             string           // why the source's latest list is not in use
	kept                bool             // list is the one from the disk
	drains              map[string]bool  // by name; see drains.go
	handing             bool             // a successor has the drains now; see HandOverDrains
	names               map[string]*name // by host name
	returned            time.Time        // when a backend last returned; rebalancing follows
	noEarlyVerdictUntil time.Time        // until then no backend is judged early; see hang.go
	overload            pool.Overload    // see overload.go
	shutDown            time.Time        // when a backend that was shutting down last closed its port
	distressAt          time.Time        // when it last made a distress call
	serving             bool             // at least one backend is usable
	turned              time.Time        // when that last changed
	source              Source           // Config.Source, until the admin API sets a list

	generations generations // guarded by mu

	home atomic.Pointer[dataplane.Target] // the backend called Config.Name, while it is usable; see vacate.go

	backendStates map[string]backendState // by member.key; guarded by mu; see longpoll.go
	changed       latest.Value[time.Time]

	probers    sync.WaitGroup
	runProbers context.Context // set by Run; nil before
	reload     chan struct{}
	lookUp     chan struct{} // makes the resolver check again which names are due
	refused    refusal       // only the control loop uses it
	troubled   chan struct{}
	lostPacket chan struct{}
	handedOver atomic.Bool
	leaving    atomic.Bool   // Run was told to stop
	stopping   atomic.Bool   // no more connections are accepted
	allProbed  chan struct{} // closed when the first probe of each backend has ended
	ticked     atomic.Int64  // unix nanoseconds of the last tick
	moved      atomic.Int64  // connections ended by rebalancing
}

// New reads the list of backends, or the one kept on disk if the source has none, and prepares
// the data path. It serves nothing yet.
func New(cfg Config) (*Balancer, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("load balancer: %w", err)
	}
	b := &Balancer{
		cfg: cfg, log: cfg.Logger, source: cfg.Source, started: time.Now(), version: version.String(),
		pool:    pool.New[*dataplane.Target](cfg.Algorithm),
		members: map[string]*member{}, drains: map[string]bool{}, names: map[string]*name{},
		reload: make(chan struct{}, 1), lookUp: make(chan struct{}, 1), troubled: make(chan struct{}, 1), allProbed: make(chan struct{}),
		lostPacket: make(chan struct{}, 1),
	}
	b.ticked.Store(b.started.UnixNano()) // Alive is true before the control loop's first turn
	b.byTarget.Store(&map[*dataplane.Target]*member{})
	if b.own, err = listen.AddressesOf(cfg.Listeners); err != nil {
		return nil, fmt.Errorf("load balancer: %w", err)
	}
	if err := b.checkNoOtherBalancer(); err != nil { // before firstList may write the list to disk
		return nil, fmt.Errorf("load balancer: %w", err)
	}
	if err := b.firstList(); err != nil {
		return nil, fmt.Errorf("load balancer: %w", err)
	}
	b.restoreGenerations()
	b.followGeneration()
	data := cfg.Data
	data.Router, data.Home, data.Logger = (*router)(b), b.home.Load, cfg.Logger
	if b.engine, err = dataplane.New(data); err != nil {
		return nil, fmt.Errorf("load balancer: %w", err)
	}
	for _, f := range cfg.Listeners {
		fd, err := detach(f)
		if err == nil {
			err = b.engine.Listen(fd)
		}
		if err != nil {
			b.engine.Close()
			return nil, fmt.Errorf("load balancer: %w", err)
		}
	}
	if err := health.Register(cfg.Registerer, collector{b}); err != nil {
		b.engine.Close()
		return nil, fmt.Errorf("load balancer: %w", err)
	}
	return b, nil
}

// Run serves until ctx ends, then lets connections finish for DrainTimeout and returns nil. It
// accepts connections at once. It notifies READY=1 after the first round of probes, or after
// Check.Timeout if that takes longer.
func (b *Balancer) Run(ctx context.Context) error {
	admin, err := b.listenAdmin()
	if err != nil {
		b.engine.Close()
		return fmt.Errorf("load balancer: %w", err)
	}
	// The data path, the probes and the admin API outlive ctx, because they are needed while
	// connections finish.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	g, life := errgroup.WithContext(life)
	b.startProbers(life)
	g.Go(func() error { return b.engine.Run(life) })
	g.Go(func() error { return b.control(life) })
	g.Go(func() error { return b.runResolver(life) })
	if admin != nil {
		g.Go(func() error { return b.serveAdmin(life, admin) })
	}
	if b.cfg.Watchdog > 0 {
		g.Go(func() error { return b.pingWatchdog(life) })
	}
	b.log.Info("load balancer serves", "listen", b.own.String())
	g.Go(func() error {
		b.announce(ctx, life, min(b.cfg.Check.Timeout, maxReadyDelay))
		select {
		case <-ctx.Done():
			b.finish(life)
			end()
		case <-life.Done():
		}
		return nil
	})
	defer b.probers.Wait()
	return g.Wait()
}

// maxReadyDelay limits how long READY=1 waits for probes, because a predecessor and the service
// manager wait for it.
const maxReadyDelay = 10 * time.Second

// announce notifies READY=1 once it is known which backends are ready, so that nobody who
// waited for a restart finds a balancer without any. It does so after most at the latest, but
// not if the balancer is told to stop first.
func (b *Balancer) announce(ctx, life context.Context, most time.Duration) {
	b.mu.Lock()
	b.noteProbed() // there may be no backends
	b.mu.Unlock()
	select {
	case <-b.allProbed:
	case <-time.After(most):
	case <-ctx.Done():
		return
	case <-life.Done():
		return
	}
	b.cfg.Notify("READY=1")
}

// Reload makes the balancer read the source's list again and look up host names now. It does
// not wait.
func (b *Balancer) Reload() {
	latest.Wake(b.reload)
}

// Ready returns nil if at least one backend is ready.
func (b *Balancer) Ready() error {
	if b.leaving.Load() {
		return errors.New(WhyStopping)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.anyUsable(time.Now()) {
		return nil
	}
	if n := len(b.unresolved()); n > 0 {
		return fmt.Errorf("none of %d backends is ready, %d in the list cannot be looked up", len(b.members), n)
	}
	return fmt.Errorf("none of %d backends is ready", len(b.members))
}

// Alive returns an error if the control loop hangs.
func (b *Balancer) Alive() error {
	if late := time.Since(time.Unix(0, b.ticked.Load())); late > 10*time.Second {
		return fmt.Errorf("the control loop has not run for %v", late.Round(time.Second))
	}
	return nil
}

// pingWatchdog pings the service manager's watchdog as long as every loop of the data path has
// woken up since the last ping, and the control loop is alive.
func (b *Balancer) pingWatchdog(ctx context.Context) error {
	last := make([]uint64, len(b.engine.Beats()))
	for range sleep.Ticks(ctx, max(b.cfg.Watchdog/3, time.Millisecond)) {
		if b.handedOver.Load() {
			return nil
		}
		ok := b.Alive() == nil
		beats := b.engine.Beats()
		for i := range beats {
			ok = ok && beats[i] != last[i]
		}
		if ok {
			copy(last, beats)
			b.cfg.Notify("WATCHDOG=1")
		}
	}
	return nil
}

// detach returns a file descriptor of f's socket, and closes f.
func detach(f *os.File) (int, error) {
	fd, err := listen.Dup(f)
	if err != nil {
		return -1, err
	}
	return fd, f.Close()
}

// refuseSelf returns an error if this balancer itself is in list.
func (b *Balancer) refuseSelf(list []Backend) error {
	for _, be := range list {
		if b.own.Has(be.Address) {
			return fmt.Errorf("backend %s: %s is this balancer's own address: connections would loop", be.Name, be.Address)
		}
	}
	return nil
}
