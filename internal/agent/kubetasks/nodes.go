package kubetasks

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/status/event"
)

// nodesEvery is the pause between two updates of what the cluster publishes for nodes.
const nodesEvery = 5 * time.Minute

// taskPublish is what the status calls it.
const taskPublish = "node-configuration"

// Nodes publishes the part of the configuration that the cluster's nodes read, admits new ones, labels
// those that it names, and deletes those that leave.
type Nodes struct {
	part.Env
	Troubles *Troubles
}

// Publish publishes the configuration and the CA if this master's member leads. Only one master
// does, because their configurations differ while a changed one is being copied.
func (n Nodes) Publish(ctx context.Context) error { return n.publishIf(ctx, n.Etcd.IsLeader(ctx)) }

func (n Nodes) publishIf(ctx context.Context, leads bool) error {
	if !leads {
		return n.Troubles.admission(taskPublish, nil)
	}
	ca, err := joining.ReadCA(n.Layout.PKI())
	if err != nil {
		return err
	}
	api, err := kube.API(n.Layout.Kubeconfig("super-admin"))
	if err != nil {
		return err
	}
	defer api.Close()
	if err = joining.Publish(ctx, api, n.Cluster, ca); err == nil {
		err = joining.Relabel(ctx, api, joining.SettingsOf(n.Cluster))
	}
	return n.Troubles.admission(taskPublish, err)
}

// reconcile deletes nodes that leave, and labels new ones, for the duration of nodesEvery.
func (n Nodes) reconcile(ctx context.Context, api *apiclient.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error)
	go func() {
		ended <- joining.RemoveLeft(ctx, api, nodesEvery, func(name string) {
			n.Record(event.Event{Source: "agent", Unit: "node/" + name, Action: "delete", Reason: "it left", Result: "ok"})
		})
	}()
	s := joining.SettingsOf(n.Cluster)
	if s == nil {
		return <-ended
	}
	go func() { ended <- joining.LabelNew(ctx, api, s, nodesEvery) }()
	err := <-ended // both begin again when one ends
	cancel()
	<-ended //nolint:errcheck // it was canceled
	return err
}

// Run works until ctx ends. It logs an error once, and tries again, as before the first API
// server serves.
func (n Nodes) Run(ctx context.Context) error {
	var all errgroup.Group // a join does not wait while publishing fails
	all.Go(func() error { return n.admit(ctx) })
	all.Go(func() error { return n.run(ctx, n.Etcd.IsLeader, n.publishIf, asAdmin(n.Layout, n.reconcile)) })
	if n.Cluster.Addons.Network.Filtered() {
		all.Go(func() error { return n.publishSenders(ctx) })
	}
	return all.Wait()
}

// publishSenders follows the Nodes until ctx ends. It begins anew now and then, since an older master deletes what it has published.
func (n Nodes) publishSenders(ctx context.Context) error {
	repeat(ctx, time.Second, maxBackoff, asAdmin(n.Layout, func(ctx context.Context, api *apiclient.Client) error {
		round, cancel := context.WithTimeout(ctx, nodesEvery)
		defer cancel()
		if err := joining.PublishSenders(round, api); round.Err() == nil {
			return err
		}
		return nil
	}), func(err error) { n.Logger.Warn("cannot publish the senders of VXLAN", "err", err) })
	return nil
}

func (n Nodes) run(ctx context.Context, leads func(context.Context) bool, publish func(context.Context, bool) error, remove func(context.Context) error) error {
	again := backoff.Backoff{Base: time.Second, Max: time.Minute}
	last := ""
	for ctx.Err() == nil {
		led := leads(ctx)
		err := publish(ctx, led)
		pause := time.Second // an API server that is stopping ends every watch immediately
		if o := apiclient.ObstacleOf(err); o != nil && !o.Broken {
			// A policy for ConfigMaps does not keep nodes, so they are reconciled until the next attempt.
			// That comes soon: in a new cluster, kube-system may just not exist yet.
			short, cancel := context.WithTimeout(ctx, again.Next())
			if failed := remove(short); short.Err() == nil {
				err = errors.Join(err, failed)
			} else {
				pause = 0
			}
			cancel()
		} else if err == nil {
			round, cancel := untilElected(ctx, leads, led)
			if failed := remove(round); round.Err() == nil {
				err = failed
			}
			cancel()
		}
		text := ""
		switch {
		case ctx.Err() != nil:
		case err == nil:
			again.Reset()
		default:
			text = err.Error()
			if pause > 0 {
				pause = again.Next()
			}
			if text != last {
				n.Logger.Warn("cannot publish the nodes' configuration or delete nodes that have left", "err", err)
			}
		}
		last = text
		sleep.For(ctx, pause)
	}
	return nil
}

// admit decides on the certificates of machines that have a token for one node, until ctx ends. Every master does
// that; none leads.
func (n Nodes) admit(ctx context.Context) error {
	return supervise.Every(ctx, time.Second, asAdmin(n.Layout, func(ctx context.Context, api *apiclient.Client) error {
		return joining.Admit(ctx, api, nodesEvery, func(request string, denial error) {
			if denial != nil {
				n.Logger.Warn("denied a joining node's certificate", "request", request, "reason", denial)
			} else {
				n.Logger.Info("approved a joining node's certificate", "request", request)
			}
		})
	}), func(why string) { n.Logger.Warn("cannot approve joining nodes' certificates", "err", why) })
}
