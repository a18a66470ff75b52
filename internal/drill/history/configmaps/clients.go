package configmaps

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill/history"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	// every is the time between two calls of a client. The API servers keep each client's list for a
	// while, so reading faster would return the same.
	every = 250 * time.Millisecond
	// again is the time between two attempts to get a last answer.
	again = 100 * time.Millisecond
)

// Clients write to a namespace and read from it, each through its own store, while an informer
// follows it through the first one.
type Clients struct {
	history.History
	stores         []Store
	informerEvents informerEvents
	stop           func() // the clients, but not the informer
	stopInformer   func()
}

// Begin starts the clients. They work until ctx ends, or Judge or End is called.
func Begin(ctx context.Context, stores ...Store) *Clients {
	c := &Clients{History: history.History{Every: every}, stores: stores}
	working, stop := context.WithCancel(ctx)
	listening, stopInformer := context.WithCancel(context.WithoutCancel(ctx))
	var work, informer sync.WaitGroup
	work.Go(func() {
		all := make([]history.Store, len(stores))
		for i, s := range stores {
			all[i] = s
		}
		c.Run(working, all...)
	})
	informer.Go(func() {
		apiclient.Follow(listening, apiclient.Over(stores[0].HTTP, stores[0].Server), apiclient.ConfigMaps.In(stores[0].Namespace),
			c.informerEvents.listed, c.informerEvents.changed)
	})
	c.stop = func() { stop(); work.Wait() }
	c.stopInformer = func() { stopInformer(); informer.Wait() }
	return c
}

// End stops the clients.
func (c *Clients) End() {
	c.stop()
	c.stopInformer()
}

// Judge stops the clients, lets each one read everything once more, and returns an error if an
// acknowledged write is lost, or if their answers or the informer's events contradict each other. That
// is also the case if it cannot be determined until ctx ends.
func (c *Clients) Judge(ctx context.Context) (history.Report, error) {
	defer c.End()
	c.stop()
	for _, s := range c.stores {
		if err := until(ctx, func() error { return c.Read(ctx, s) }); err != nil {
			return history.Report{Acknowledged: c.Acknowledged()}, fmt.Errorf("read everything once more: %w", err)
		}
	}
	r, err := c.Check()
	if err == nil && r.Lost > 0 {
		err = fmt.Errorf("%d acknowledged writes are lost", r.Lost)
	}
	var wrong error
	late := until(ctx, func() error {
		seen, err := c.stores[0].Read(ctx)
		if err == nil {
			wrong, err = c.informerEvents.judge(seen)
		}
		return err
	})
	return r, errors.Join(err, wrong, late)
}

// until calls f until it returns nil, and returns its last error if ctx ends before that.
func until(ctx context.Context, f func() error) error {
	for {
		if err := f(); err == nil || !sleep.For(ctx, again) {
			return err
		}
	}
}
