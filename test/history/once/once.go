// Package once checks that a store applies each update at most once, and reports it exactly once.
//
// Each client appends 1, 2, 3, … to a list of its own, while a watcher follows that list. An append is
// not idempotent: if anything on its way repeats it, the list has its item twice.
package once

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	callTimeout = 15 * time.Second      // longer than etcd's own timeout, so that its errors arrive
	retryPause  = 50 * time.Millisecond // after an error, and between two checks of a condition
)

// List is one list in a store.
type List interface {
	// Append appends item. After an error it may or may not be there.
	Append(ctx context.Context, item string) error
	// Read returns the items.
	Read(ctx context.Context) ([]string, error)
	// Watch calls listed with the items, and then changed after each change, until ctx ends or it cannot
	// resume without a gap.
	Watch(ctx context.Context, listed, changed func(items []string))
}

// Clients are a writer and a watcher for each list.
type Clients struct {
	all                     []*client
	stopWriting, stopOthers func()
}

// Begin starts the clients on empty lists. Each writer waits for pause between two appends. Judge or End
// stops them.
func Begin(ctx context.Context, pause time.Duration, lists ...List) *Clients {
	c := &Clients{}
	writing, stopWriting := context.WithCancel(ctx)
	watching, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	var writers, watchers sync.WaitGroup
	for _, l := range lists {
		cl := &client{list: l}
		c.all = append(c.all, cl)
		writers.Go(func() { cl.write(writing, pause) })
		watchers.Go(func() {
			for ; watching.Err() == nil; sleep.For(watching, retryPause) {
				l.Watch(watching, cl.listed, cl.changed)
			}
		})
	}
	c.stopWriting = func() { stopWriting(); writers.Wait() }
	c.stopOthers = func() { stopWatching(); watchers.Wait() }
	return c
}

// End stops the clients.
func (c *Clients) End() {
	c.stopWriting()
	c.stopOthers()
}

// Progress waits until each writer has had n more appends acknowledged.
func (c *Clients) Progress(ctx context.Context, n int) error {
	var goals []int
	for _, cl := range c.all {
		goals = append(goals, cl.count()+n)
	}
	return until(ctx, func() error {
		for i, cl := range c.all {
			if missing := goals[i] - cl.count(); missing > 0 {
				return fmt.Errorf("list %d waits for %d of %d appends", i, missing, n)
			}
		}
		return nil
	})
}

// Judge stops the clients, and returns how many appends were acknowledged. It returns an error if one
// of them is lost, any was applied twice, or a watcher missed a change or saw one twice; also if that
// cannot be determined until ctx ends.
func (c *Clients) Judge(ctx context.Context) (acknowledged int, err error) {
	defer c.End()
	c.stopWriting()
	wrong := make([]error, len(c.all))
	var judges sync.WaitGroup // a watcher that hangs must not use up the others' time
	for i, cl := range c.all {
		acknowledged += cl.count()
		judges.Go(func() {
			if err := cl.judge(ctx); err != nil {
				wrong[i] = fmt.Errorf("list %d: %w", i, err)
			}
		})
	}
	judges.Wait()
	if acknowledged == 0 {
		wrong = append(wrong, errors.New("no append was acknowledged"))
	}
	return acknowledged, errors.Join(wrong...)
}

type client struct {
	list List

	mu           sync.Mutex
	acknowledged []string
	seen         []string // by the watcher
	wrong        error    // the watcher's first contradiction
}

func (c *client) write(ctx context.Context, pause time.Duration) {
	for n := 1; ctx.Err() == nil; n++ {
		item := strconv.Itoa(n)
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := c.list.Append(call, item)
		cancel()
		if err != nil {
			sleep.For(ctx, retryPause)
			continue
		}
		c.mu.Lock()
		c.acknowledged = append(c.acknowledged, item)
		c.mu.Unlock()
		sleep.For(ctx, pause)
	}
}

func (c *client) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.acknowledged)
}

func (c *client) listed(items []string) { c.see(items, false) }

func (c *client) changed(items []string) { c.see(items, true) }

// see checks that items continue what the watcher saw before: by exactly one item, if it is an event.
func (c *client) see(items []string, event bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wrong == nil && (!hasPrefix(items, c.seen) || event && len(items) != len(c.seen)+1) {
		c.wrong = fmt.Errorf("the watcher saw %s, and next %s", brief(c.seen), brief(items))
	}
	c.seen = items
}

func (c *client) judge(ctx context.Context) error {
	var final []string
	if err := until(ctx, func() (err error) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		final, err = c.list.Read(call)
		return err
	}); err != nil {
		return fmt.Errorf("read it once more: %w", err)
	}
	if err := appliedOnce(final, c.acknowledged); err != nil {
		return err
	}
	late := until(ctx, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.wrong == nil && !hasPrefix(c.seen, final) { // an append without an answer may still have arrived
			return fmt.Errorf("the watcher saw %s, and the list has %s", brief(c.seen), brief(final))
		}
		return nil
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Join(c.wrong, late)
}

// appliedOnce returns an error unless no item is in the list twice, and the acknowledged ones are there
// in their order.
func appliedOnce(list, acknowledged []string) error {
	there := map[string]bool{}
	for _, item := range list {
		if there[item] {
			return fmt.Errorf("append %s was applied twice", item)
		}
		there[item] = true
		if len(acknowledged) > 0 && acknowledged[0] == item {
			acknowledged = acknowledged[1:]
		}
	}
	if len(acknowledged) > 0 {
		return fmt.Errorf("append %s was acknowledged, and is lost or out of order", acknowledged[0])
	}
	return nil
}

func hasPrefix(list, prefix []string) bool {
	return len(list) >= len(prefix) && slices.Equal(list[:len(prefix)], prefix)
}

func brief(items []string) string {
	return fmt.Sprintf("%d items ending in %v", len(items), items[max(0, len(items)-3):])
}

// until calls f until it returns nil, and returns its last error if ctx ends before that.
func until(ctx context.Context, f func() error) error {
	for {
		if err := f(); err == nil || ctx.Err() != nil {
			return err
		}
		sleep.For(ctx, retryPause)
	}
}
