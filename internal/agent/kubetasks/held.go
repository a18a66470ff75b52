package kubetasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	heldEvery = 3 * time.Second
	heldRound = 2 * time.Minute // limits one look at the held pods
	// kubeletWait is how long a kubelet may take to say what it runs, and kubeletsAtOnce how many are asked together.
	kubeletWait, kubeletsAtOnce = 5 * time.Second, 64
	// muteFor is how long a node that is not lost may fail to say that, while no master sees a successor there. Then
	// it counts as empty: a firewall between the API servers and the kubelets must not keep pods from ever starting.
	muteFor = 2 * time.Minute
	// reportAfter is how long pods are held before hactl status names them, and reportAtMost how many it names.
	reportAfter, reportAtMost = time.Minute, 5
)

// HeldPods releases the pods that a restore, an undo or a recovery has held (package podhold). Every master does, so
// that no pod depends on one agent.
type HeldPods struct {
	part.Env
	Troubles *Troubles

	since     time.Time            // when pods began to wait
	revision  int64                // of etcd, up to which the masters' sightings of successors are known
	muteSince map[string]time.Time // by node
	said      map[string]string    // why each pod waits, by NAMESPACE/NAME
}

// Run works until ctx ends.
func (h *HeldPods) Run(ctx context.Context) error {
	repeat(ctx, heldEvery, heldEvery, h.look, func(err error) { h.Logger.Warn("held pods could not be released", "err", err) })
	return nil
}

func (h *HeldPods) look(ctx context.Context) error {
	if !h.anyHeld(ctx) {
		h.revision, h.muteSince, h.said = 0, nil, nil
		h.report()
		return nil
	}
	err := h.connectAndRelease(ctx)
	if err != nil {
		h.report("an agent cannot release them: " + err.Error())
	}
	return err
}

func (h *HeldPods) connectAndRelease(ctx context.Context) error {
	member, err := connect.EtcdAsAPIServer(h.Layout, h.Self.EtcdClientURL(), etcddata.Pin(h.Layout.State()).DialOptions()...)
	if err != nil {
		return err
	}
	defer member.Close()
	ctx, cancel := context.WithTimeout(ctx, heldRound)
	defer cancel()
	return asAdmin(h.Layout, func(ctx context.Context, api *apiclient.Client) error {
		return h.release(ctx, podhold.Store{KV: member, Pods: etcdconf.KubernetesKeysOf(h.Cluster).Pods()}, api)
	})(ctx)
}

// anyHeld asks only this master's member, which costs almost nothing. Other parts report one that does not answer.
func (h *HeldPods) anyHeld(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, heldEvery)
	defer cancel()
	got, err := h.Etcd.Own().Get(ctx, layout.KeyHeldPods, clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable())
	return err == nil && got.Count > 0
}

// release releases the pods that may start, and records an event when another one waits for a new reason.
func (h *HeldPods) release(ctx context.Context, store podhold.Store, api *apiclient.Client) error {
	held, err := store.Held(ctx)
	if err != nil {
		return err
	}
	c, err := h.survey(ctx, store, api, held)
	if err != nil {
		return err
	}
	said := map[string]string{}
	var waiting []string
	for _, p := range held {
		name, why := p.Namespace+"/"+p.Name, c.Waits(p)
		if why == "" {
			if err := store.Release(ctx, p); err != nil {
				return err
			}
			continue
		}
		if node := c.SuccessorOn(p); node != "" {
			if err := store.Sight(ctx, p, node); err != nil {
				return err
			}
		}
		waiting, said[name] = append(waiting, name+" ("+why+")"), h.said[name]
		if c.Nodes[p.Spec.NodeName].Answered && why != h.said[name] { // most pods of a silent node turn out to run
			h.Record(event.Event{Source: "agent", Unit: "pod/" + name, Action: "hold", Reason: "it must not run twice", Detail: why})
			said[name] = why
		}
	}
	h.said = said
	h.report(waiting...)
	return nil
}

// report tells hactl status what the pods wait for, unless they are only held for the usual moment.
func (h *HeldPods) report(waiting ...string) {
	if len(waiting) == 0 {
		h.since = time.Time{}
		h.Troubles.set("pods", status.CodePodsHeld, nil)
		return
	}
	h.since = cmp.Or(h.since, time.Now())
	if time.Since(h.since) < reportAfter {
		return
	}
	slices.Sort(waiting)
	if more := len(waiting) - reportAtMost; more > 0 {
		waiting = append(waiting[:reportAtMost], fmt.Sprintf("and %d more", more))
	}
	h.Troubles.set("pods", status.CodePodsHeld, errors.New(strings.Join(waiting, ", ")))
}

// survey finds out what decides about the held pods. A kubelet that another master hears is not mute.
func (h *HeldPods) survey(ctx context.Context, store podhold.Store, api *apiclient.Client, held []*corev1.Pod) (c podhold.Cluster, err error) {
	var heard []string
	if heard, h.revision, err = store.Sighted(ctx, h.revision); err != nil {
		return c, err
	}
	for _, node := range heard {
		delete(h.muteSince, node)
	}
	if c.Nodes, err = h.askNodes(ctx, api, held); err != nil || c.Nodes == nil {
		return c, err
	}
	c.Pods, err = store.Names(ctx)
	return c, err
}

// askNodes asks all kubelets what they run. It asks none, and returns nil, while the nodes of all held pods are lost.
func (h *HeldPods) askNodes(ctx context.Context, api *apiclient.Client, held []*corev1.Pod) (map[string]podhold.Node, error) {
	lost := map[string]bool{}
	names, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, func(n corev1.Node) string {
		lost[n.Name] = conditions.OfNode(&n, corev1.NodeReady).Status == corev1.ConditionUnknown
		return n.Name
	})
	canStart := func(p *corev1.Pod) bool { isLost, exists := lost[p.Spec.NodeName]; return exists && !isLost }
	if err != nil || !slices.ContainsFunc(held, canStart) {
		h.muteSince = nil
		return nil, err
	}
	nodes, muteSince := map[string]podhold.Node{}, map[string]time.Time{}
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(kubeletsAtOnce)
	for _, name := range names {
		all.Go(func() error {
			running, err := runningOn(ctx, api, name)
			mu.Lock()
			defer mu.Unlock()
			node := podhold.Node{Lost: lost[name], Answered: err == nil, Running: running}
			if !node.Answered && !node.Lost {
				muteSince[name] = cmp.Or(h.muteSince[name], time.Now())
				node.Answered = time.Since(muteSince[name]) > muteFor
			}
			nodes[name] = node
			return nil
		})
	}
	_ = all.Wait()
	h.muteSince = muteSince
	return nodes, nil
}

// runningOn returns what a node's container runtime runs, including the pods that the API no longer has.
func runningOn(ctx context.Context, api *apiclient.Client, node string) ([]corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, kubeletWait)
	defer cancel()
	var list corev1.PodList
	err := api.Do(ctx, http.MethodGet, apiclient.Nodes.Named(node)+"/proxy/runningpods/", nil, &list)
	return list.Items, err
}
