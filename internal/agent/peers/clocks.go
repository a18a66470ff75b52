package peers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// Clocks compares this master's clock with the others'.
type Clocks struct {
	part.Env

	mu  sync.Mutex
	off map[string]time.Duration // by master: the certain part of its clock's lead over ours
}

// The pause between two questions to a master for its time, and their timeout.
const (
	clockEvery   = 10 * time.Second
	clockTimeout = time.Second
)

// Run repeatedly asks the other masters for their time. A master that does not answer
// is left out.
func (c *Clocks) Run(ctx context.Context) error {
	others := map[string]*api.Client{} // keeps their connections
	defer func() {
		for _, client := range others {
			client.Close()
		}
	}()
	for range beat.Rounds(ctx, clockEvery) {
		var wg sync.WaitGroup
		for _, m := range c.Cluster.OtherMasters(c.Self.Name) {
			client, err := others[m.Name], error(nil)
			if client == nil {
				if client, err = api.ClientOf(c.Layout, c.Cluster, m); err != nil {
					c.set(m.Name, 0, err)
					continue
				}
				others[m.Name] = client
			}
			wg.Go(func() {
				d, err := clockOf(ctx, client)
				c.set(m.Name, d, err)
			})
		}
		wg.Wait()
	}
	return nil
}

// clockOf returns how far another master's clock is ahead of ours.
func clockOf(ctx context.Context, c *api.Client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	if _, err := c.Time(ctx); err != nil { // opens the connection, which would take longest and distort the result
		return 0, err
	}
	sent := time.Now()
	t, err := c.Time(ctx)
	if err != nil {
		return 0, err
	}
	return collect.Skew(t, sent, time.Since(sent)), nil
}

func (c *Clocks) set(name string, d time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.off == nil {
		c.off = map[string]time.Duration{}
	}
	if err != nil {
		delete(c.off, name)
		return
	}
	c.off[name] = d
}

// Answers reports whether the master's agent answered the last question for its time.
func (c *Clocks) Answers(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, known := c.off[name]
	return known
}

// Check returns an error if a master's clock differs by more than status.SkewLimit.
func (c *Clocks) Check(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var far []string
	for name, d := range c.off {
		side := "ahead of"
		if d < 0 {
			side = "behind"
		}
		if d.Abs() > status.SkewLimit {
			far = append(far, fmt.Sprintf("%s is %v %s this master's clock", name, d.Abs().Round(10*time.Millisecond), side))
		}
	}
	if far == nil {
		return nil
	}
	slices.Sort(far)
	return errors.New(strings.Join(far, ", "))
}
