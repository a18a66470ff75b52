package storage

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/restic"
)

const (
	minPause, maxPause = 500 * time.Millisecond, 15 * time.Second // between two passes
	passTime           = time.Minute
	reconnectEvery     = 5 * time.Minute // certificates are renewed
)

// Controller keeps deleted volumes, tells the nodes of theirs, and moves those that were restored elsewhere.
type Controller struct {
	part.Env

	summary  atomic.Pointer[status.Volumes]
	confined restic.Store // the last one that has passed checkConfined
}

// Report returns the volumes' part of the status; nil: there is none.
func (c *Controller) Report() *status.Volumes { return c.summary.Load() }

// Run works until ctx ends. Without its settings, it only takes back what it has done before, and then rests.
func (c *Controller) Run(ctx context.Context) error {
	on, changed := c.Cluster.Addons.Storage.Tended(), make(chan struct{}, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if on {
		watching.Go(func() { c.watch(ctx, func() { latest.Wake(changed) }) })
	}
	for said := ""; sleep.For(ctx, minPause); {
		switch traces, err := c.pass(ctx); {
		case err == nil && !on && !traces:
			<-ctx.Done()
		case err == nil || !on || ctx.Err() != nil:
			said = ""
		case err.Error() != said:
			said = err.Error()
			c.Logger.Warn("cannot look after the volumes", "err", err)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(maxPause):
		}
	}
	return nil
}

func (c *Controller) connect() (*apiclient.Client, error) {
	return kube.API(c.Layout.Kubeconfig("super-admin"))
}

// watch calls wake when a volume changes, so that a new one is held at once.
func (c *Controller) watch(ctx context.Context, wake func()) {
	for sleep.For(ctx, minPause) {
		api, err := c.connect()
		if err != nil { // pass reports it
			continue
		}
		term, cancel := context.WithTimeout(ctx, reconnectEvery)
		_ = apiclient.Watch(term, api, apiclient.Volumes, nil, func(watch.EventType, *metav1.PartialObjectMetadata) error { wake(); return nil })
		cancel()
		api.Close()
	}
}

// pass reports whether the cluster has anything that a Controller has written.
func (c *Controller) pass(ctx context.Context) (traces bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	api, err := c.connect()
	if err != nil {
		return false, err
	}
	defer api.Close()
	w := view{LocalStorage: c.Cluster.Addons.Storage, now: time.Now(), restored: c.lastRestore()}
	if w.volumes, err = volumes.List(ctx, api); err != nil {
		return false, err
	}
	if w.reports, err = volumes.Reports(ctx, api); err != nil {
		return false, err
	}
	if w.Backup.On() {
		if w.optedOut, err = volumes.OptedOut(ctx, api); err != nil {
			return false, err
		}
	}
	summary := w.summary()
	traces = w.traces()
	hasWork := traces || w.Tended()
	if hasWork && c.Etcd.IsLeader(ctx) { // only one master writes, because their configurations differ during a change
		err = errors.Join(c.hold(ctx, api, w), c.publish(ctx, api, w), settle(ctx, api, w))
	}
	if err != nil {
		summary.Error = err.Error()
	}
	if w.Tended() {
		c.summary.Store(summary)
	}
	return traces, err
}

// lastRestore returns when etcd's generation began. If that is unknown, it may have been just now.
func (c *Controller) lastRestore() time.Time {
	g, err := etcddata.ReadGeneration(c.Layout.State())
	if err != nil {
		return time.Now()
	}
	return g.Began
}

// hold gives each volume its deleter.
func (c *Controller) hold(ctx context.Context, api *apiclient.Client, w view) (first error) {
	for _, v := range w.volumes {
		who, why := w.deleter(v)
		if who == v.Annotations[volumes.ProvisionedBy] {
			continue
		}
		err := v.Annotate(ctx, api, volumes.ProvisionedBy, who)
		if err == nil && v.Kept() {
			c.Record(event.Event{Source: "agent", Unit: "volume/" + v.Claim(), Action: "delete", Reason: why, Result: "ok"})
		}
		first = cmp.Or(first, apiclient.Ignore(err, http.StatusConflict, http.StatusNotFound)) // that change causes another pass
	}
	return first
}

// publish writes the specs that have changed.
func (c *Controller) publish(ctx context.Context, api *apiclient.Client, w view) error {
	have, err := volumes.Specs(ctx, api)
	if err != nil {
		return err
	}
	w.published = have
	w.access, w.keys, err = c.access(ctx)               // after an error, the nodes make no copies
	err = cmp.Or(err, keepBoards(ctx, api, w.rounds())) // before the nodes hear of a round
	want := w.specs()
	owners, ownersErr := w.readOwners(ctx, api)
	err = cmp.Or(err, ownersErr, addOwners(want, owners))
	for node, spec := range want {
		if _, reports := w.reports[node]; !reports || !reflect.DeepEqual(spec, have[node]) {
			err = cmp.Or(err, volumes.Publish(ctx, api, node, spec))
		}
	}
	for node := range have {
		if _, wanted := want[node]; !wanted {
			err = cmp.Or(err, volumes.Withdraw(ctx, api, node))
		}
	}
	return err
}
