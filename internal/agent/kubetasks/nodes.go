package kubetasks

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/status/event"
)

// nodesEvery is the pause between two updates of what the cluster publishes for nodes.
const nodesEvery = 5 * time.Minute

// taskPublish is what the status calls it.
const taskPublish = "node-configuration"

// nodes publishes the part of the configuration that the cluster's nodes read, and deletes nodes
// that leave.
type nodes struct {
	publish func(context.Context) error
	remove  func(context.Context) error // runs for nodesEvery
	logger  *slog.Logger
}

func (a *Agent) newNodes() nodes {
	l := a.cfg.Layout
	admin := l.Kubeconfig("super-admin")
	return nodes{
		publish: func(ctx context.Context) error {
			// Only one master publishes, because their configurations differ while a changed one is
			// being copied.
			if leads, err := a.learners.leads(ctx); err != nil || !leads {
				return a.troubles.admission(taskPublish, nil) //nolint:nilerr // a member that does not answer is not the leader
			}
			ca, err := joining.ReadCA(l.PKI())
			if err != nil {
				return err
			}
			api, err := kube.API(admin)
			if err != nil {
				return err
			}
			defer api.Close()
			return a.troubles.admission(taskPublish, joining.Publish(ctx, api, a.cfg.Cluster, ca))
		},
		remove: func(ctx context.Context) error {
			api, err := kube.API(admin)
			if err != nil {
				return err
			}
			defer api.Close()
			return joining.RemoveLeft(ctx, api, nodesEvery, func(name string) {
				a.events.Record(event.Event{Source: "agent", Unit: "node/" + name, Action: "delete", Reason: "it left", Result: "ok"})
			})
		},
		logger: a.cfg.Logger,
	}
}

// Run works until ctx ends. It logs an error once, and tries again, as before the first API
// server serves.
func (n nodes) Run(ctx context.Context) error {
	again := backoff.Backoff{Base: time.Second, Max: time.Minute}
	last := ""
	for ctx.Err() == nil {
		err := n.publish(ctx)
		if o := apiclient.ObstacleOf(err); err == nil || o != nil && !o.Broken { // a policy for ConfigMaps does not keep nodes
			err = errors.Join(err, n.remove(ctx))
		}
		pause := time.Second // an API server that is stopping ends every watch at once
		text := ""
		switch {
		case ctx.Err() != nil:
		case err == nil:
			again.Reset()
		default:
			pause, text = again.Next(), err.Error()
			if text != last {
				n.logger.Warn("cannot look after the cluster's nodes", "err", err)
			}
		}
		last = text
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	return nil
}
