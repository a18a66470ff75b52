package keys

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

const sourceRotation = "rotation"

// metricsTime is how long an API server may take to return its metrics, which have several
// megabytes.
const metricsTime = 10 * time.Second

// followRotations brings this master to each stage of a rotation of shared keys. It returns,
// which ends the agent, if the agent has to start again.
func (a *Agent) followRotations(ctx context.Context) error {
	key, err := gossipKey(a.cfg.Layout)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	var all sync.WaitGroup
	for what, apply := range map[string]func(context.Context, rotation.Order) error{
		master.EncryptionRotation: a.applyEncryption,
		master.TokenRotation:      a.applyTokens,
		master.EtcdCARotation:     a.applyEtcdCA,
		master.FrontProxyRotation: a.applyFrontProxyCA,
		master.KubernetesRotation: a.applyKubernetesCA,
	} {
		store, err := rotation.NewStore(a.etcd.cluster, key, a.cfg.Cluster.Name, what)
		if err != nil {
			return err
		}
		all.Go(func() {
			store.Follow(ctx, a.self.Name, func(ctx context.Context, o rotation.Order) error {
				a.orders.add(what, o)
				err := a.install(ctx, what, o)
				if err == nil {
					err = apply(ctx, o)
				}
				if errors.Is(err, errRestartAgent) {
					a.cfg.Logger.Info("a CA has changed: restarting the agent")
					end()
				}
				return err
			})
		})
	}
	all.Wait()
	return nil
}

// install updates the shared files according to the order.
func (a *Agent) install(ctx context.Context, what string, o rotation.Order) error {
	if what == master.KubernetesRotation {
		if err := a.checkSigner(ctx); err != nil {
			return err
		}
	}
	wrote, err := master.Install(a.cfg.Layout, o)
	if len(wrote) > 0 {
		a.events.Record(event.Event{
			Source: sourceRotation, Unit: what, Action: string(o.Stage), Reason: "ordered on " + o.By, Detail: strings.Join(wrote, ", "), Result: result(err),
		})
	}
	return err
}

// applyEncryption returns an error while this master's API server does not encrypt Secrets with
// the order's key.
func (a *Agent) applyEncryption(ctx context.Context, o rotation.Order) error {
	if a.isSpare { // a spare has no API server
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metricsTime)
	defer cancel()
	for _, text := range o.Files {
		if err := kube.UsesEncryption(ctx, a.probes.admin, "https://"+a.cfg.Cluster.APIServerAddress(a.self)+"/metrics", text); err != nil {
			return fmt.Errorf("the encryption key of Secrets: %w", err)
		}
	}
	return nil
}

// applyTokens returns an error while a program uses other keys for service accounts' tokens than
// the files have. The controller manager signs the tokens that are stored in Secrets.
func (a *Agent) applyTokens(ctx context.Context, _ rotation.Order) error {
	if err := a.restartOutdated(ctx, []string{"sa.key", "sa.pub"}, master.APIServer); err != nil {
		return err
	}
	return a.restartOutdated(ctx, []string{"sa.key"}, master.Podmaster+config.KubeControllerManager)
}

// forgotten is how long both keys may be valid before the user is reminded: rotating the service
// accounts' key takes a day anyway.
const forgotten = 26 * time.Hour

// orders are the last orders, by what they rotate.
type orders struct {
	mu   sync.Mutex
	last map[string]rotation.Order
}

func (l *orders) add(what string, o rotation.Order) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = map[string]rotation.Order{}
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
