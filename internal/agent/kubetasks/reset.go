package kubetasks

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	exchangeEvery = time.Second
	// restartTimeout is more than an API server needs to finish its requests, and to start.
	restartTimeout = 3 * time.Minute
)

// CacheReset restarts the API server after this master's data was replaced, by whichever command,
// and only then gives it the certificate of the new generation.
type CacheReset struct {
	part.Env
	Renew func() // issues the certificates that are due
}

// Run checks until ctx ends.
func (c *CacheReset) Run(ctx context.Context) error {
	state := c.Layout.State()
	var handled etcddata.Exchange
	label := ""
	return supervise.Every(ctx, exchangeEvery, func(ctx context.Context) error {
		g, unknown := etcddata.ReadGeneration(state)
		if e, ok := etcddata.LastExchange(state); ok && e != handled {
			ctx, cancel := context.WithTimeout(ctx, restartTimeout)
			defer cancel()
			restarted, err := converge.DropCache(ctx, c.Manager, e)
			if restarted {
				c.Record(cacheRestart("etcd's data was replaced", err))
			}
			if err != nil {
				return err
			}
			handled = e
		}
		if unknown == nil && g.Label() != label {
			c.Renew() // it retries automatically
			label = g.Label()
		}
		return nil
	}, func(why string) { c.Logger.Warn("the API server may still serve replaced data", "err", why) })
}

func cacheRestart(why string, err error) event.Event {
	return event.Event{Source: event.SourceMembership, Unit: master.APIServer, Action: "restart", Reason: why, Result: event.ResultOf(err)}
}
