package workload

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

// reportWithin is the age of its lease at which Kubernetes takes a node for lost.
const reportWithin = 50 * time.Second

// View is one look at a cluster.
type View struct {
	api     *apiclient.Client
	ready   map[string]bool // by node
	silent  map[string]bool
	details map[string]*corev1.Node // those that were needed
	self    string                  // the node whose disk is this machine's
}

// Look reads which nodes the cluster has.
func Look(ctx context.Context, api *apiclient.Client) (*View, error) {
	rows, err := api.Table(ctx, apiclient.Nodes)
	v := &View{api: api, ready: map[string]bool{}, silent: map[string]bool{}, details: map[string]*corev1.Node{}}
	for _, row := range rows {
		v.ready[row["Name"]] = strings.HasPrefix(row["Status"], "Ready")
	}
	return v, err
}

// AfterRestore makes v distrust the states in the backup: a node counts as lost until it has renewed its lease, and
// the volumes of the node self, which is this machine, are looked for on its disk.
func (v *View) AfterRestore(ctx context.Context, self string) error {
	leases, err := apiclient.List[coordinationv1.Lease](ctx, v.api, apiclient.Leases.In(corev1.NamespaceNodeLease), nil)
	for _, l := range leases {
		v.silent[l.Name] = l.Spec.RenewTime != nil && time.Since(l.Spec.RenewTime.Time) > reportWithin && l.Name != self
	}
	v.self = self
	return err
}

// HasNodes reports whether the cluster has a node, in whatever state.
func (v *View) HasNodes() bool { return len(v.ready) > 0 }

// node returns an empty one if it cannot be read.
func (v *View) node(ctx context.Context, name string) *corev1.Node {
	if v.details[name] == nil {
		v.details[name] = &corev1.Node{}
		_ = v.api.Get(ctx, apiclient.Nodes, name, v.details[name])
	}
	return v.details[name]
}

// lacksNetwork reports whether a node's kubelet runs, and waits for a pod network.
func (v *View) lacksNetwork(ctx context.Context, name string) bool {
	return !v.ready[name] && slices.ContainsFunc(v.node(ctx, name).Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionFalse && strings.Contains(c.Message, "NetworkPluginNotReady")
	})
}

// lost reports whether a node is off, cut off, broken or deleted.
func (v *View) lost(ctx context.Context, name string) bool {
	if name == "" {
		return false
	}
	if v.silent[name] {
		return true
	}
	return !v.ready[name] && !v.lacksNetwork(ctx, name)
}

// lostChoice returns the node to which an unscheduled pod is pinned by name, if that is lost.
func (v *View) lostChoice(ctx context.Context, p *corev1.Pod) string {
	name := p.Spec.NodeSelector[corev1.LabelHostname]
	if a := p.Spec.Affinity; a != nil && a.NodeAffinity != nil {
		name = cmp.Or(name, onlyNode(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution))
	}
	if _, known := v.ready[name]; known && v.lost(ctx, name) {
		return name
	}
	return ""
}

// onlyNode returns the name or host name of the one node that a selector allows; empty: there may be more.
func onlyNode(s *corev1.NodeSelector) string {
	if s == nil || len(s.NodeSelectorTerms) != 1 {
		return ""
	}
	for _, r := range slices.Concat(s.NodeSelectorTerms[0].MatchExpressions, s.NodeSelectorTerms[0].MatchFields) {
		byName := r.Key == corev1.LabelHostname || r.Key == metav1.ObjectNameField
		if byName && r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1 {
			return r.Values[0]
		}
	}
	return ""
}

// notOnDisk reports whether a node is known not to have a directory.
func (v *View) notOnDisk(node, dir string) bool {
	if v.self == "" || node != v.self {
		return false
	}
	_, err := os.Stat(dir)
	return errors.Is(err, fs.ErrNotExist)
}

// unfinished selects the pods that run, or are meant to.
const unfinished = "status.phase!=Succeeded,status.phase!=Failed"

// somePods returns the first unfinished pods that have the fields.
func (v *View) somePods(ctx context.Context, fields string) ([]corev1.Pod, error) {
	var list corev1.PodList
	query := url.Values{"fieldSelector": {fields + "," + unfinished}, "limit": {"250"}}
	err := v.api.Do(ctx, http.MethodGet, apiclient.Pods.With(query.Encode()), nil, &list)
	return list.Items, err
}

// lastWarning returns a pod's latest warning that has one of the reasons and mentions about, or an empty one.
func (v *View) lastWarning(ctx context.Context, p *corev1.Pod, about string, reasons ...string) (last corev1.Event) {
	query := url.Values{"fieldSelector": {"type=Warning,involvedObject.uid=" + string(p.UID)}}
	all, _ := apiclient.List[corev1.Event](ctx, v.api, events.In(p.Namespace), query) // they only explain
	for _, e := range all {
		if slices.Contains(reasons, e.Reason) && strings.Contains(e.Message, about) && !e.LastTimestamp.Before(&last.LastTimestamp) {
			last = e
		}
	}
	return last
}

const events apiclient.Resource = "/api/v1/events"

// Serves reports whether a pod is ready, and is not being deleted.
func Serves(p *corev1.Pod) bool {
	return p.DeletionTimestamp == nil && conditions.PodReady(p)
}
