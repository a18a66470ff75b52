package workload

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/annotations"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

const (
	// MaxStranded limits the workloads that are named, and the lost nodes whose pods are read.
	MaxStranded = 10
	// provideWithin is how long a new pod may wait for its volume before that counts as missing.
	provideWithin = 2 * time.Minute
)

// Stranded is a workload that waits for a lost node or a missing volume.
type Stranded struct {
	Workload  string // such as "Deployment shop/db"
	Namespace string
	Pod       string
	Node      string // of the pod or its volume; empty: it has none yet
	Claim     string // empty: it only waits for the node
	Missing   string // what is wrong with the claim's volume; empty: the node is lost
	Gone      bool   // the volume's directory does not exist
	Silent    bool   // the node has not reported since a restore, and may be alive
	BuiltIn   bool   // the volume is one of the add-on storage
}

func (s Stranded) String() string {
	switch {
	case s.Missing != "":
		return plain.Text(fmt.Sprintf("%s waits for the volume of claim %s: %.300s", s.Workload, s.Claim, s.Missing))
	case s.Claim != "":
		return plain.Text(fmt.Sprintf("%s waits for the lost node %s, which has the volume of claim %s", s.Workload, s.Node, s.Claim))
	}
	return plain.Text(fmt.Sprintf("%s waits for the lost node %s", s.Workload, s.Node))
}

// Hint is what to do next.
func (s Stranded) Hint() string {
	node := fmt.Sprintf("power on %[1]s; only if it is gone for good: kubectl delete node %[1]s --ignore-not-found", plain.Word(s.Node))
	switch {
	case s.Missing == "" && s.Silent:
		return "hactl status in a minute, because " + plain.Word(s.Node) + " may only be slow to reconnect; if it is off, power it on"
	case s.Missing == "" && s.BuiltIn:
		return node + "; then, " + s.builtInVolumeHint()
	case s.Missing == "":
		return node
	case s.Gone && s.BuiltIn:
		return "put the directory back; or, " + s.builtInVolumeHint()
	}
	return fmt.Sprintf("kubectl -n %s describe pod/%s pvc/%s", s.Namespace, s.Pod, plain.Word(s.Claim))
}

// builtInVolumeHint says how a workload goes on when its volume of the add-on storage is lost.
func (s Stranded) builtInVolumeHint() string {
	restore := "hactl volume restore"
	if !s.Gone {
		restore += " --lost " + plain.Word(s.Node)
	}
	return fmt.Sprintf("if you have addons.storage.backup: %s; or else, to start with an empty volume: "+
		"kubectl -n %s delete pvc/%s pod/%s, and have the claim created again", restore, s.Namespace, s.Claim, s.Pod)
}

// Stranded returns up to MaxStranded workloads; with an error, those that it has found until then. It reads only
// the pods that have not started, and those of lost nodes.
func (v *View) Stranded(ctx context.Context) (found []Stranded, err error) {
	if !v.HasNodes() {
		return nil, nil
	}
	var onNodes []string
	for _, name := range slices.Sorted(maps.Keys(v.ready)) {
		troubled := !v.ready[name] || v.silent[name]
		if listed := troubled && len(onNodes) < MaxStranded; name == v.self || listed {
			onNodes = append(onNodes, "spec.nodeName="+name)
		}
	}
	// A pod that has run before its machine was erased keeps its phase, but not its address.
	for _, fields := range append([]string{"status.phase=Pending", "status.phase!=Pending,status.podIP="}, onNodes...) {
		pods, err := v.somePods(ctx, fields)
		if err != nil {
			return found, err
		}
		for _, p := range pods {
			if slices.ContainsFunc(found, func(s Stranded) bool { return s.Workload == workloadOf(&p) }) {
				continue
			}
			if s, is := v.stranded(ctx, &p); is {
				s.Silent = v.silent[s.Node] && v.ready[s.Node]
				found = append(found, s)
			}
			if len(found) == MaxStranded {
				return found, nil
			}
		}
	}
	return found, ctx.Err()
}

func ownerOf(p *corev1.Pod) *metav1.OwnerReference {
	return cmp.Or(metav1.GetControllerOf(p), &metav1.OwnerReference{Kind: "Pod", Name: p.Name})
}

func workloadOf(p *corev1.Pod) string {
	owner := ownerOf(p)
	if name, is := strings.CutSuffix(owner.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); is && owner.Kind == "ReplicaSet" {
		return "Deployment " + p.Namespace + "/" + name
	}
	return owner.Kind + " " + p.Namespace + "/" + owner.Name
}

// stranded reports whether a pod strands its workload.
func (v *View) stranded(ctx context.Context, p *corev1.Pod) (Stranded, bool) {
	s := Stranded{Workload: workloadOf(p), Namespace: p.Namespace, Pod: p.Name, Node: cmp.Or(p.Spec.NodeName, v.lostChoice(ctx, p))}
	owner, lost := ownerOf(p), v.lost(ctx, s.Node)
	blocksSuccessor := lost && owner.Kind == "StatefulSet"
	ofNode := owner.Kind == "DaemonSet" || owner.Kind == "Node"
	hasSuccessor, goneWithNode := p.DeletionTimestamp != nil && !blocksSuccessor, lost && ofNode
	if hasSuccessor || goneWithNode {
		return s, false
	}
	for _, volume := range p.Spec.Volumes {
		if claim := volume.PersistentVolumeClaim; claim != nil {
			if s, is := v.strandedByClaim(ctx, p, s, claim.ClaimName); is {
				return s, true
			}
		}
	}
	if lost && owner.Kind == "ReplicaSet" { // its pod will be replaced, which only matters if no other pod serves
		var set appsv1.ReplicaSet
		err := v.api.Get(ctx, apiclient.ReplicaSets.In(p.Namespace), owner.Name, &set)
		noOtherServes := set.Status.ReadyReplicas == 0 || set.Status.Replicas == 1
		return s, err == nil && noOtherServes
	}
	return s, lost
}

// strandedByClaim completes s if the claim keeps the pod from running. What cannot be read is not missing.
func (v *View) strandedByClaim(ctx context.Context, p *corev1.Pod, s Stranded, name string) (Stranded, bool) {
	var claim corev1.PersistentVolumeClaim
	var volume corev1.PersistentVolume
	err := v.api.Get(ctx, apiclient.VolumeClaims.In(p.Namespace), name, &claim)
	if claim.Spec.VolumeName != "" {
		err = v.api.Get(ctx, apiclient.Volumes, claim.Spec.VolumeName, &volume)
	}
	home, overdue := v.homeOf(ctx, &volume), time.Since(p.CreationTimestamp.Time) > provideWithin
	s.Claim, s.Node = name, cmp.Or(s.Node, home)
	s.BuiltIn = volume.Spec.Local != nil && slices.Contains([]string{annotations.Provisioner, annotations.Keeper}, volume.Annotations[annotations.ProvisionedBy])
	switch {
	case apiclient.Is(err, http.StatusNotFound):
		s.Missing = "it does not exist"
		return s, overdue
	case err != nil:
		return s, false
	case claim.Spec.VolumeName == "": // a claim may in turn wait for a pod that no node has room for
		s.Missing = "none has been provided"
		awaited := claim.Annotations["volume.kubernetes.io/selected-node"] != "" || strings.Contains(conditions.OfPod(p, corev1.PodScheduled).Message, "unbound")
		return s, overdue && awaited
	case v.lost(ctx, s.Node):
		return s, home != ""
	}
	var failure string
	if p.Spec.NodeName != "" && !Serves(p) && conditions.OfPod(p, corev1.PodReadyToStartContainers).Status != corev1.ConditionTrue {
		failure = v.lastWarning(ctx, p, `"`+volume.Name+`"`, "FailedMount", "FailedAttachVolume").Message
	}
	gone := func(path string) bool {
		return v.notOnDisk(s.Node, path) || strings.Contains(failure, "does not exist")
	}
	if local := volume.Spec.Local; local != nil && gone(local.Path) {
		s.Gone, s.Missing = true, fmt.Sprintf("%s does not exist on %s", local.Path, s.Node)
		return s, true
	}
	s.Missing = failure
	return s, failure != "" && overdue
}

// homeOf returns the only node that can reach a volume; empty: others can, too.
func (v *View) homeOf(ctx context.Context, volume *corev1.PersistentVolume) string {
	name := onlyNode(cmp.Or(volume.Spec.NodeAffinity, &corev1.VolumeNodeAffinity{}).Required)
	if _, known := v.ready[name]; known || name == "" {
		return name
	}
	// The node was deleted, or its name is not its host's.
	nodes, err := apiclient.List[metav1.PartialObjectMetadata](ctx, v.api, apiclient.Nodes,
		map[string][]string{"labelSelector": {corev1.LabelHostname + "=" + name}})
	if len(nodes) > 0 {
		return nodes[0].Name
	} else if err != nil {
		return ""
	}
	return name
}
