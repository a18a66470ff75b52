package keys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

const sourceRotation = "rotation"

// metricsTime is how long an API server may take to return its metrics, which have several
// megabytes.
const metricsTime = 10 * time.Second

// Rotations brings this master to each stage of a rotation of shared keys.
type Rotations struct {
	Cluster      *config.Cluster
	Self         config.Master
	Layout       layout.Layout
	Manager      units.Manager
	IsSpare      bool // a spare has no API server
	Etcd         *clientv3.Client
	Key          []byte // the gossip key, which protects the specs in etcd
	Certificates *Certificates
	Probes       *probe.Probes
	Safety       *restart.Probes             // decides whether the cluster can do without a unit
	Publish      func(context.Context) error // publishes the CA for nodes
	Record       func(event.Event)
	Logger       *slog.Logger

	orders orders
}

// Parts returns a part for each thing that can be rotated. One returns supervise.ErrExit if the
// agent itself has to read a new CA or key.
func (r *Rotations) Parts() []supervise.Part {
	return []supervise.Part{
		r.part(master.EncryptionRotation, r.applyEncryption),
		r.part(master.TokenRotation, r.applyTokens),
		r.part(master.EtcdCARotation, r.applyEtcdCA),
		r.part(master.FrontProxyRotation, r.applyFrontProxyCA),
		r.part(master.KubernetesRotation, r.applyKubernetesCA),
		r.part(rotation.Gossip, r.applyGossip),
		{Name: "follow-renewed-cas", Run: r.followRenewals},
	}
}

func (r *Rotations) part(what string, apply func(context.Context, rotation.Spec) error) supervise.Part {
	return supervise.Part{Name: "rotate-" + what, Run: func(ctx context.Context) error {
		store, err := rotation.NewStore(r.Etcd, r.Key, r.Cluster.Name, what)
		if err != nil {
			return err
		}
		ctx, end := context.WithCancelCause(ctx)
		defer end(nil)
		store.Follow(ctx, r.Self.Name, func(ctx context.Context, o rotation.Spec) error {
			r.orders.add(what, o)
			err := r.install(ctx, what, o)
			if err == nil {
				err = apply(ctx, o)
			}
			if errors.Is(err, errRestartAgent) {
				r.restartAgent(ctx)
				end(supervise.ErrExit)
			}
			return err
		})
		return context.Cause(ctx)
	}}
}

// restartAgent ends this process, unless the supervisor does not answer. An agent that ends by itself
// counts as a failure, and status warns of several.
func (r *Rotations) restartAgent(ctx context.Context) {
	r.Logger.Info("a CA or key has changed: restarting the agent")
	if err := r.Manager.Restart(ctx, master.Agent, false); err != nil && ctx.Err() == nil {
		r.Logger.Warn("could not ask for a restart: the agent ends instead", "err", err)
	}
}

// Notices reports rotations that were started on this master, and seem to have been forgotten.
func (r *Rotations) Notices() []status.WatchNotice {
	return r.orders.unfinished(r.Self.Name, time.Now())
}

// install updates the shared files according to the spec.
func (r *Rotations) install(ctx context.Context, what string, o rotation.Spec) error {
	if what == master.KubernetesRotation {
		if err := r.checkSigner(ctx); err != nil {
			return err
		}
	}
	wrote, err := master.Install(r.Layout, o)
	if len(wrote) > 0 {
		r.recordStage(what, o, strings.Join(wrote, ", "), err)
	}
	return err
}

func (r *Rotations) recordStage(what string, o rotation.Spec, files string, err error) {
	r.Record(event.Event{Source: sourceRotation, Unit: what, Action: string(o.Stage), Reason: "ordered on " + o.By, Detail: files, Result: event.ResultOf(err)})
}

// applyEncryption returns an error while this master's API server does not encrypt Secrets with
// the spec's key.
func (r *Rotations) applyEncryption(ctx context.Context, o rotation.Spec) error {
	if r.IsSpare {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metricsTime)
	defer cancel()
	for _, text := range o.Files {
		if err := kube.UsesEncryption(ctx, r.Probes.Admin, "https://"+r.Cluster.APIServerAddress(r.Self)+"/metrics", text); err != nil {
			return fmt.Errorf("the encryption key of Secrets: %w", err)
		}
	}
	return nil
}

// applyTokens returns an error while a process uses other keys for service accounts' tokens than
// the files have. The controller manager signs the tokens that are stored in Secrets.
func (r *Rotations) applyTokens(ctx context.Context, _ rotation.Spec) error {
	if err := r.reread(ctx, converge.Fresh{Units: []string{master.APIServer}}, "sa.key", "sa.pub"); err != nil {
		return err
	}
	return r.reread(ctx, converge.Fresh{Singletons: []string{config.KubeControllerManager}}, "sa.key")
}

// forgotten is how long both keys may be valid before the user is reminded: rotating the service
// accounts' key takes a day anyway.
const forgotten = 26 * time.Hour

// orders are the last specs, by what they rotate.
type orders struct {
	mu   sync.Mutex
	last map[string]rotation.Spec
}

func (l *orders) add(what string, o rotation.Spec) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = map[string]rotation.Spec{}
	}
	l.last[what] = o
}

// unfinished reports rotations that self last continued a long time ago.
func (l *orders) unfinished(self string, now time.Time) []status.WatchNotice {
	l.mu.Lock()
	defer l.mu.Unlock()
	var notices []status.WatchNotice
	for _, what := range slices.Sorted(maps.Keys(l.last)) {
		o := l.last[what]
		if o.Stage != rotation.Done && o.By == self && now.Sub(o.At) > forgotten+o.Pause {
			notices = append(notices, status.WatchNotice{
				Name: what, Code: status.CodeKeyChange, Since: o.At,
				Text: fmt.Sprintf("the rotation of a key or CA (%s) was started but not finished: the old one is still accepted", what),
			})
		}
	}
	return notices
}
