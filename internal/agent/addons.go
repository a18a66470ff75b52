package agent

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/settings"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	// The applier's lease is long: no client waits for it, and each renewal is a write.
	leaseTTL   = 12 * time.Second
	renewEvery = 3 * time.Second
	stopTime   = 2 * time.Second

	// requestTime limits a round of requests to etcd, retryTime is the pause after one that has failed.
	requestTime = 30 * time.Second
	retryTime   = 2 * time.Second
)

// addonParts are the two parts for add-ons. On every master, render keeps the built-in ones in step with the
// masters' versions, and apply competes for the lease under which one master applies all of them. While there
// are no add-ons, each only watches etcd, and reads it once a minute.
type addonParts struct {
	part.Env
	store *addons.Store
}

// render runs until ctx ends. It also disarms the records that the applier of an earlier hactl has left armed.
func (p *addonParts) render(ctx context.Context) error {
	s := settings.New(settings.Config{Client: p.Etcd.Cluster, Store: p.store, Master: p.Self.Name, Cluster: p.Cluster})
	return p.onChange(ctx, layout.KeyAddonsSettings, "render", func(ctx context.Context, _ <-chan struct{}) error {
		ctx, cancel := context.WithTimeout(ctx, requestTime)
		defer cancel()
		return errors.Join(p.store.Disarm(ctx), s.Follow(ctx))
	})
}

// apply runs until ctx ends.
func (p *addonParts) apply(ctx context.Context) error {
	return p.onChange(ctx, layout.KeyAddonsWanted, "apply", func(ctx context.Context, changed <-chan struct{}) error {
		asked, cancel := context.WithTimeout(ctx, requestTime)
		all, err := p.store.List(asked)
		cancel()
		if err != nil || !applier.Needed(all) {
			return err
		}
		return p.campaign(ctx, changed)
	})
}

// campaign returns nil when it has had the lease, and found nothing left to do.
func (p *addonParts) campaign(ctx context.Context, changed <-chan struct{}) error {
	client, err := etcdlock.Dial(etcdlock.Config{Endpoints: p.Cluster.EtcdClientURLs(), TLS: p.Etcd.TLS, Pin: new(etcddata.Pin(p.Layout.State()))})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	lock, err := client.Lock(layout.KeyAddonsLease)
	if err != nil {
		return err
	}
	elector, err := lease.New(lease.Config{
		Lock: lock, Holder: p.Self.Name, TTL: leaseTTL, RenewEvery: renewEvery, StopTime: stopTime, Logger: p.Logger.With("lease", "addons"),
	})
	if err != nil {
		return err
	}
	a := &applier.Applier{
		Store: p.store, Kubeconfig: p.Layout.Kubeconfig("super-admin"), Changed: changed, Entered: p.entered, Repaired: p.repaired, Logger: p.Logger,
		Overloaded: func() bool { return pressure.Busy() != nil },
	}
	// After lease.ErrStuck, as when the agent was frozen, the process may stay: Lead sends no more requests.
	return elector.Run(ctx, func(ctx context.Context, term *lease.Term) error {
		err := a.Lead(ctx, term)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, applier.ErrUnreachable), errors.Is(err, addons.ErrFenced):
			p.Logger.Warn("leaving the add-ons to another master", "err", err)
			return lease.ErrYield
		}
		return err
	})
}

func (p *addonParts) entered(name string, s addons.Status) {
	p.Record(event.Event{Source: "addons", Unit: "addon:" + name, Action: string(s.State), Reason: s.Message})
}

func (p *addonParts) repaired(name string, repairs []addons.Repair) {
	var names []string
	for _, r := range repairs[:min(len(repairs), addons.MaxListed)] {
		names = append(names, strings.Join(append([]string{r.String()}, r.Fields...), " "))
	}
	p.Record(event.Event{Source: "addons", Unit: "addon:" + name, Action: "repair", Reason: "drift", Detail: strings.Join(names, ", "), Result: "ok"})
}

// onChange calls do whenever keys with the prefix may have changed, and again if it fails, until ctx ends.
// While it runs, do may wait for further changes itself.
func (p *addonParts) onChange(ctx context.Context, prefix, task string, do func(context.Context, <-chan struct{}) error) error {
	changed := make(chan struct{}, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	signal := func() { latest.Wake(changed) }
	watching.Go(func() { etcdrecord.Notify(ctx, p.Etcd.Cluster, prefix, signal) })
	var retry <-chan time.Time
	for logged := ""; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
		switch err := do(ctx, changed); {
		case err == nil || ctx.Err() != nil:
			logged, retry = "", nil
		case err.Error() != logged:
			p.Logger.Warn("a task for the add-ons has failed", "task", task, "err", err)
			logged = err.Error()
			fallthrough
		default:
			retry = time.After(retryTime)
		}
	}
}
