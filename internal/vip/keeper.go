package vip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/vip/link"
)

const (
	checkEvery = 250 * time.Millisecond
	// grace is how long a master stays a candidate while its checks fail: enough for a link to restart.
	grace = time.Second
	// balancerGrace replaces it while the balancer is away rather than silent. systemd keeps its socket, so
	// clients are waiting there for the next one.
	balancerGrace = 3 * time.Second
	// restartGrace replaces it while the balancer has no API server, as when the only one restarts.
	restartGrace = 10 * time.Second
	// retryAfter is the pause after a failed campaign, and hookRetryAfter after a failed hook.
	retryAfter, hookRetryAfter = time.Second, 5 * time.Second
	// lossyDelay is how long a master that loses packets leaves a free lease to the others.
	lossyDelay = 500 * time.Millisecond
)

var (
	// ErrNoBackend is returned by Balancer.Check if the balancer works, but has no API server to try.
	ErrNoBackend = errors.New("the balancer has no API server to try")
	// ErrLossy is returned by Balancer.Check if it serves, but its machine loses packets. Such a master
	// hands the addresses over once, and stays a candidate, because all may have that trouble.
	ErrLossy = errors.New("this master loses packets")
)

// Balancer is the master's load balancer.
type Balancer interface {
	// Check returns no error if it serves at the addresses. It also returns how many API servers it can use.
	Check(ctx context.Context) (usable int, err error)
	// Vacate returns when the connections to the addresses have ended. New ones wait until ctx ends.
	Vacate(ctx context.Context) error
	// Abandon resets those connections if the lease is lost or given up, or this master reaches no other one.
	Abandon(ctx context.Context, lost bool) error
	// Clients returns those connections that have lasted for a while.
	Clients(ctx context.Context) (dataplane.Clients, error)
}

// Config sets up a Keeper. Only Hooks and SingleMaster are optional.
type Config struct {
	Places       []link.Place // the addresses, which move together
	Lock         *etcdlock.Lock
	Candidate    etcdlock.Candidate            // this process
	Alive        func(etcdlock.Candidate) bool // see etcdlock.Lock.Register
	Balancer     Balancer
	Hooks        Hooks
	SingleMaster bool // the configuration has no other master
	// Report is told the state in words after each check, several times a second.
	Report func(state string)
	Logger *slog.Logger
}

// Keeper is one master's part in moving the addresses.
type Keeper struct {
	timing
	cfg            Config
	addresses      string // as in the lease
	elector        *lease.Elector
	hooks          hookRunner
	ineligible     latest.Value[error] // why this master is no candidate
	failure        latest.Value[error] // why the last campaign ended, until the next one is under way
	silent         latest.Value[int64] // the token of a lease whose holder no longer answers; 0: none
	holderResponds atomic.Bool         // the holder answers, so its silence would be noticed
	lossy          atomic.Bool         // the last check returned ErrLossy
	becameLossy    latest.Change       // lossy has become true: see onset
	changes        latest.Change       // of the interfaces
	announced      latest.Change       // the holder has announced all addresses
	returned       latest.Change       // the balancer can use more API servers, as when a master is back
	retaken        latest.Value[error] // why the last repeat of the hook take has failed

	placements []placement    // of cfg.Places; only keep uses them
	forwarding sync.WaitGroup // see forwardSYNs
}

// New starts nothing.
func New(cfg Config) (*Keeper, error) {
	var texts []string
	for _, p := range cfg.Places {
		texts = append(texts, p.Address.String())
	}
	if len(texts) == 0 {
		return nil, errors.New("vip: no address")
	}
	k := &Keeper{timing: defaultTiming, cfg: cfg, addresses: strings.Join(texts, ","), placements: make([]placement, len(texts))}
	if cfg.SingleMaster {
		k.timing = singleMasterTiming
	}
	k.hooks = hookRunner{Hooks: cfg.Hooks, addresses: k.addresses, master: cfg.Candidate.Name, log: cfg.Logger, busy: make(chan struct{}, 1)}
	k.ineligible.Set(errors.New("not checked yet"))
	var err error
	k.elector, err = lease.New(lease.Config{
		Lock: &earlyLock{Lock: cfg.Lock, me: cfg.Candidate.Name, silent: &k.silent, log: cfg.Logger}, Holder: cfg.Candidate.Name, Address: k.addresses,
		TTL: k.ttl, RenewEvery: k.renewEvery, Delay: k.delay, Logger: cfg.Logger,
	})
	return k, err
}

func (k *Keeper) delay(context.Context, lease.Record) time.Duration {
	if k.lossy.Load() {
		return lossyDelay
	}
	return 0
}

// Run takes part until ctx ends, and then hands the addresses over.
func (k *Keeper) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	defer k.forwarding.Wait()
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	parts.Go(func() { k.check(life) })
	parts.Go(func() {
		if err := link.Follow(life, k.changes.Notify); err != nil {
			k.cfg.Logger.Warn("changes of the interfaces are noticed late", "err", err)
		}
	})
	if !k.routed() {
		parts.Go(func() { k.witness(life) })
	}
	k.removeAll() // a killed process may have left them
	k.hooks.release(ctx)
	defer k.hooks.release(context.WithoutCancel(ctx)) // waits for one that a lost lease has begun
	for k.await(ctx, true) {
		fit, cancel := context.WithCancel(ctx)
		parts.Go(func() { k.await(fit, false); cancel() })
		err := k.campaign(fit)
		interrupted := fit.Err() != nil
		cancel()
		switch {
		case errors.Is(err, lease.ErrStuck):
			return err
		case err == nil || interrupted:
		case errors.Is(err, errHook):
			k.note(&k.failure, err)
			sleep.For(ctx, hookRetryAfter)
		default:
			k.note(&k.failure, err)
			sleep.For(ctx, retryAfter)
		}
	}
	return nil
}

func (k *Keeper) routed() bool { return len(k.cfg.Hooks.Take) > 0 }

// await waits until this master is fit to be a candidate, or unfit. It returns false if ctx ends first.
func (k *Keeper) await(ctx context.Context, fit bool) bool {
	for ctx.Err() == nil {
		why, changed := k.ineligible.Get()
		if (why == nil) == fit {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}

func (k *Keeper) campaign(ctx context.Context) error {
	if err := k.refuseForeign(ctx); err != nil {
		return err
	}
	presence, err := k.cfg.Lock.Register(ctx, k.cfg.Candidate, k.cfg.Alive)
	if err != nil {
		return err
	}
	k.note(&k.failure, nil)
	ctx, cancel := context.WithCancel(ctx)
	withdrawn := make(chan error, 1)
	go func() {
		err := presence.Run(ctx)
		cancel()
		_ = presence.Withdraw(context.WithoutCancel(ctx)) // if this fails, the entry expires
		withdrawn <- err
	}()
	err = k.elector.Run(ctx, k.hold)
	cancel()
	return errors.Join(err, <-withdrawn)
}

// refuseForeign returns an error if a machine answers for an address that no master holds.
func (k *Keeper) refuseForeign(ctx context.Context) error {
	if k.routed() {
		return nil
	}
	var all sync.WaitGroup
	failures := make([]error, len(k.cfg.Places))
	for i, p := range k.cfg.Places {
		all.Go(func() { failures[i] = k.refuseForeignAt(ctx, p) })
	}
	all.Wait()
	return cmp.Or(failures...)
}

func (k *Keeper) refuseForeignAt(ctx context.Context, p link.Place) error {
	l, err := p.Find()
	if err != nil {
		return err
	}
	// A renewal ends the questions, so that a holder does not have to answer those of all other masters.
	asking, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() {
		if held, _ := k.isHeld(asking, p.Address, time.Minute); held { // without etcd, the questions decide
			stop()
		}
	})
	sleep.For(asking, overdueAfter)
	owner, err := l.Owner(asking)
	switch {
	case asking.Err() != nil:
		return ctx.Err()
	case err != nil || owner == nil:
		return err
	}
	if held, err := k.isHeld(ctx, p.Address, holdFor); held || err != nil {
		return err
	}
	return fmt.Errorf("another machine has %s: %s, on %s", p.Address, owner, l.Name)
}

// isHeld reports whether a master renews a lease for the address within wait. The record alone does not tell:
// it may come from the backup of a cluster that is still running beside this one.
func (k *Keeper) isHeld(ctx context.Context, address netip.Addr, wait time.Duration) (bool, error) {
	call, cancel := context.WithTimeout(ctx, lease.DefaultTTL)
	defer cancel()
	rec, err := k.cfg.Lock.Read(call)
	if err != nil {
		return false, err
	}
	ctx, cancel = context.WithTimeout(ctx, wait)
	defer cancel()
	for next := range k.cfg.Lock.Watch(ctx, rec) {
		if next.Beat != rec.Beat && slices.Contains(strings.Split(next.Address, ","), address.String()) {
			return true, nil
		}
	}
	return false, nil
}

// check decides whether this master is fit to be a candidate, until ctx ends.
func (k *Keeper) check(ctx context.Context) {
	var passed time.Time
	var usable int
	var losses onset
	for range sleep.Rounds(ctx, k.checkEvery) {
		call, cancel := context.WithTimeout(ctx, grace)
		now, err := k.cfg.Balancer.Check(call)
		if now > usable {
			k.returned.Notify()
		}
		usable = now
		patience := balancerGrace
		if call.Err() != nil {
			patience = grace
		}
		cancel()
		lossy := errors.Is(err, ErrLossy)
		k.lossy.Store(lossy)
		if losses.begin(lossy, time.Now()) {
			k.becameLossy.Notify()
		}
		if lossy {
			err = nil
		}
		if errors.Is(err, ErrNoBackend) {
			patience = restartGrace
		}
		for _, p := range k.cfg.Places {
			if _, missing := p.Find(); missing != nil {
				err, patience = missing, grace
			}
		}
		if err == nil {
			passed = time.Now()
		}
		if certain := err == nil || time.Since(passed) > max(patience, k.minGrace); ctx.Err() == nil && certain {
			k.note(&k.ineligible, err)
		}
		k.cfg.Report(k.state())
	}
}

// note sets an obstacle, and logs it if it is new.
func (k *Keeper) note(obstacle *latest.Value[error], err error) {
	if old, _ := obstacle.Get(); fmt.Sprint(old) == fmt.Sprint(err) {
		return
	}
	if err != nil {
		k.cfg.Logger.Warn("this master cannot hold the virtual IP", "err", err)
	}
	obstacle.Set(err)
}

func (k *Keeper) state() string {
	s, _ := k.elector.Status()
	unfit, _ := k.ineligible.Get()
	failure, _ := k.failure.Get()
	switch {
	case unfit != nil:
		return unfit.Error()
	case failure != nil:
		return failure.Error()
	case s.Role == lease.Holding && k.remaining(s, lease.Boottime{}.Now()) > 0:
		if err, _ := k.retaken.Get(); err != nil {
			return fmt.Sprintf("holding, token %d; %v", s.Token, err)
		}
		return fmt.Sprintf("holding, token %d", s.Token)
	case s.Role == lease.Stopping:
		return "hands over"
	case s.Role != lease.Waiting || s.Err != nil:
		return "waits for etcd"
	case k.holderResponds.Load():
		return "stands by, and hears " + s.Record.Holder
	}
	return "stands by"
}
