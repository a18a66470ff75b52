package applier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// checkEvery is the pause between two passes over an add-on that is ready: drift lasts so long.
	checkEvery = 30 * time.Second
	// pollEvery is the pause between two reads of an object that an add-on waits for.
	pollEvery = 500 * time.Millisecond
	// unreachableFor is how long passes may fail to reach Kubernetes before another master should try.
	unreachableFor = time.Minute
)

// ErrUnreachable is returned by Lead when this master has not reached Kubernetes for a minute.
var ErrUnreachable = errors.New("this master does not reach the Kubernetes API")

// Lease is the right to apply; a lease.Term.
type Lease interface {
	Token() int64
	Valid() bool
}

// Applier applies all add-ons.
type Applier struct {
	Store      *addons.Store
	Kubeconfig string // its path; it is read for each pass, since its certificate is renewed
	// Changed receives when a record may have changed.
	Changed <-chan struct{}
	// Entered is called when an add-on's state changes, Repaired when objects had drifted.
	Entered  func(name string, s addons.Status)
	Repaired func(name string, repairs []addons.Repair)
	// Overloaded reports whether the machine is, so that passes are made less often. nil: it never is.
	Overloaded func() bool
	Logger     *slog.Logger

	mutate func(*rules)              // in tests
	sends  func(*http.Request) error // in tests: called for each request before the lease is checked
}

// Needed reports whether there is anything for an applier to do.
func Needed(all []addons.Addon) bool { return slices.ContainsFunc(all, active) }

func active(a addons.Addon) bool { return a.Err == nil && a.Status.State != addons.Disabled }

// worker is the goroutine for one generation of an add-on.
type worker struct {
	record addons.Record
	stop   func()
	done   chan struct{}
}

// Lead applies the add-ons while ctx lasts. It returns nil when none is left that needs it.
func (a *Applier) Lead(ctx context.Context, l Lease) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	workers, ended := map[string]worker{}, make(chan struct{}, 1)
	for {
		pause := checkEvery
		all, err := within(ctx, a.Store.List)
		switch {
		case err != nil:
			pause = time.Second
		case !Needed(all):
			return nil
		default:
			for name, w := range workers {
				if !slices.ContainsFunc(all, func(now addons.Addon) bool { return now.Same(w.record) }) {
					w.stop()
					<-w.done
					delete(workers, name)
				}
			}
		}
		for _, addon := range all {
			if _, has := workers[addon.Name]; has || !active(addon) {
				continue
			}
			own, stop := context.WithCancel(ctx)
			w := worker{addon.Record, stop, make(chan struct{})}
			workers[addon.Name] = w
			running.Go(func() {
				defer close(w.done)
				if err := a.keep(own, l, addon); err != nil {
					end(err)
				}
				latest.Wake(ended)
			})
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-a.Changed:
		case <-ended:
		case <-time.After(pause):
		}
	}
}

// keep repeats passes over an add-on until it is disabled or removed, or ctx ends. An error ends Lead.
func (a *Applier) keep(ctx context.Context, l Lease, addon addons.Addon) error {
	verified, reached, said := map[addons.Ref]string{}, time.Now(), ""
	again := backoff.Backoff{Base: 500 * time.Millisecond, Max: checkEvery / 3}
	for {
		began := time.Now()
		s, await, err := a.once(ctx, l, addon, verified)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, addons.ErrFenced):
			return addons.ErrFenced
		case unreachable(err) && time.Since(reached) > unreachableFor:
			return fmt.Errorf("%w: %w", ErrUnreachable, err)
		case err == nil && s.State == addons.Disabled:
			return nil
		case err == nil:
			if s.State != addon.Status.State || s.Ready != addon.Status.Ready {
				again.Reset()
			}
			addon.Status, reached, said = s, time.Now(), ""
		case err.Error() != said && !errors.Is(err, addons.ErrChanged):
			said = err.Error()
			a.Logger.Warn("an add-on could not be checked", "addon", addon.Name, "err", err)
		}
		pause, starting := again.Next(), err == nil && s.State == addons.Progressing
		next := time.Now().Add(pause)
		if starting {
			pause = pollEvery
		}
		if !a.rest(ctx, time.Since(began), pause, err == nil && s.State == addons.Ready) {
			return nil
		}
		if starting {
			await(next)
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// rest waits for the next pass, after one that took some time. It returns false if ctx ends first. A large
// add-on is checked less often, so that it does not keep an API server busy, and so is each one
// while the machine is overloaded.
func (a *Applier) rest(ctx context.Context, took, least time.Duration, ready bool) bool {
	pause, most := max(least, min(took, checkEvery)), min(5*took, checkEvery)
	if ready {
		pause, most = max(checkEvery, min(10*took, 10*checkEvery)), 10*checkEvery
	}
	for waited := pause; sleep.For(ctx, pause); waited += pause {
		if waited >= most || a.Overloaded == nil || !a.Overloaded() {
			return true
		}
		pause = min(pause, most-waited)
	}
	return false
}

// awaitReady waits until the deadline, or until the workloads and APIServices that the pass found unready have become
// ready. It reads one object at a time, which costs far less than a pass.
func (p *pass) awaitReady(ctx context.Context, items []*item, deadline time.Time) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	awaited := slices.DeleteFunc(slices.Clone(items), func(it *item) bool {
		getsReady := runsPods(it.Ref) || it.Kind == "APIService"
		return it.live == nil || !getsReady || p.unready(it) == ""
	})
	if len(awaited) == 0 {
		<-ctx.Done()
	}
	for len(awaited) > 0 && ctx.Err() == nil {
		it := *awaited[0]
		var err error
		it.live, err = get(ctx, p.kube, it.Ref, it.live.GroupVersionKind().Version)
		switch {
		case err != nil: // the next pass reports it
			<-ctx.Done()
		case p.unready(&it) == "":
			awaited = awaited[1:]
		default:
			sleep.For(ctx, pollEvery)
		}
	}
}

// once makes one pass and records its result. Unless it fails, await is that pass's awaitReady.
func (a *Applier) once(
	ctx context.Context, l Lease, addon addons.Addon, verified map[addons.Ref]string,
) (_ addons.Status, await func(deadline time.Time), err error) {
	defer func() { // an object that makes a library panic must not take down each master's agent in turn
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	api, err := Connect(a.Kubeconfig)
	if err != nil {
		return addons.Status{}, nil, err
	}
	defer api.Close()
	p := &pass{Record: addon.Record, store: a.Store, token: l.Token(), last: addon.Status, rules: safeRules(), verified: verified}
	if a.mutate != nil {
		a.mutate(&p.rules)
	}
	p.kube, err = api.client(ctx, func(req *http.Request) error {
		if a.sends != nil {
			if err := a.sends(req); err != nil {
				return err
			}
		}
		if !p.rules.leaseHeld(l) {
			return addons.ErrFenced
		}
		return nil
	})
	if err != nil {
		return addons.Status{}, nil, err
	}
	items, err := p.run(ctx)
	if len(p.repairs) > 0 {
		a.Repaired(p.Name, p.repairs)
	}
	if interrupted(err) {
		return addons.Status{}, nil, err
	}
	s, err := p.status(ctx, items, err)
	if err != nil {
		return s, nil, err
	}
	await = func(deadline time.Time) {
		defer api.Close()
		defer func() { _ = recover() }() // the next pass reports it
		p.awaitReady(ctx, items, deadline)
	}
	s = after(addon.Status, s, time.Now())
	switch {
	case s.State == addons.Disabled && p.Removed:
		return s, await, p.record(ctx, p.fenced().Delete)
	case reflect.DeepEqual(s, addon.Status):
		return s, await, nil
	}
	if err = p.record(ctx, func(ctx context.Context) error { return p.fenced().SetStatus(ctx, s) }); err == nil && s.State != addon.Status.State {
		a.Entered(p.Name, s)
	}
	return s, await, err
}
