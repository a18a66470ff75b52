package volumes

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	// RestoreRequest is the annotation of a volume with a Request. The agent removes it when the node has answered.
	RestoreRequest = "hactl.dev/restore"
	// MovedFrom is the annotation with the node that a volume had before.
	MovedFrom = "hactl.dev/moved-from"
	// OptOut is the label of a claim whose volume is not copied.
	OptOut = "hactl.dev/backup=false"
)

// Request asks a node to restore a volume. If that is another node than the volume's, the volume moves afterwards.
type Request struct {
	ID   string `json:"id"`
	Node string `json:"node"`
	Path string `json:"path"`
	// At asks for the copy that was the latest then, also in place of a directory that has files. It is in UTC.
	At  time.Time `json:"at,omitzero"`
	Set string    `json:"set,omitempty"` // asks for the copy in this set, and not the latest
	// List only asks which copies there are. An earlier release restores the latest one instead.
	List bool `json:"list,omitempty"`
}

// Request returns the open one; zero: there is none.
func (v *Volume) Request() Request { return decode[Request]([]byte(v.Annotations[RestoreRequest])) }

// InUse reports whether it has a claim, or is reserved for one.
func (v *Volume) InUse() bool {
	return v.Spec.ClaimRef != nil && v.Status.Phase != corev1.VolumeReleased
}

// OptedOut returns the claims with the label OptOut, as NAMESPACE/NAME.
func OptedOut(ctx context.Context, api *apiclient.Client) (map[string]bool, error) {
	all, err := apiclient.List[metav1.PartialObjectMetadata](ctx, api, apiclient.VolumeClaims, url.Values{"labelSelector": {OptOut}})
	if err != nil {
		return nil, fmt.Errorf("list the claims: %w", err)
	}
	claims := map[string]bool{}
	for _, c := range all {
		claims[c.Namespace+"/"+c.Name] = true
	}
	return claims, nil
}

// Node is a node that may have volumes.
type Node corev1.Node

// Alive reports whether its kubelet is heard, ready or not.
func (n Node) Alive() bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status != corev1.ConditionUnknown
	})
}

// Nodes returns the cluster's by name, with their labels, specs and conditions.
func Nodes(ctx context.Context, api *apiclient.Client) (map[string]Node, error) {
	all, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, func(n Node) Node {
		return Node{Name: n.Name, Labels: n.Labels, Spec: n.Spec, Status: corev1.NodeStatus{Conditions: n.Status.Conditions}}
	})
	nodes := map[string]Node{}
	for _, n := range all {
		nodes[n.Name] = n
	}
	return nodes, err
}
