package applier

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

const (
	// progressDeadline is how long an add-on may be on its way before it is degraded.
	progressDeadline = 5 * time.Minute
	// maxMessage limits Status.Message, in bytes: the server may quote a whole object.
	maxMessage = 1000
)

func runsPods(ref addons.Ref) bool {
	return slices.Contains([]string{"Deployment.apps", "DaemonSet.apps", "StatefulSet.apps", "ReplicaSet.apps", "Job.batch", "Pod"}, kindOf(ref).String())
}

// unready says why an object is not ready; empty: it is.
func (p *pass) unready(it *item) string {
	switch {
	case it.live == nil && p.finished(it), it.live == nil && p.Policy == addons.LeaveAlone:
		return ""
	case it.live == nil:
		return "it does not exist yet"
	case it.Kind == "APIService" && !condition(it.live, "Available"):
		return "it is not available"
	case p.BuiltIn && it.Kind == "Deployment" && condition(it.live, "Available") && number(it.live, "status", "availableReplicas") > 0 &&
		number(it.live, "status", "observedGeneration") == it.live.GetGeneration() &&
		number(it.live, "status", "replicas") == number(it.live, "status", "updatedReplicas"):
		return "" // its replicas never share a node, so with one node all but one wait
	}
	if why, known := ownRule(it); known {
		return why
	}
	// It returns an error for a custom resource whose status follows other conventions, and so says nothing.
	if result, err := kstatus.Compute(it.live); err == nil && result.Status != kstatus.CurrentStatus {
		return strings.TrimSpace(string(result.Status) + ": " + result.Message)
	}
	return ""
}

// ownRule is unready for the cases that kstatus misjudges. To that library a Job that runs and a pod that has failed
// are ready, and it waits for roll-outs that no controller makes.
func ownRule(it *item) (why string, known bool) {
	o := it.live
	pods := func(have string, want ...string) (string, bool) {
		switch have, want := number(o, "status", have), number(o, want...); {
		case number(o, "status", "observedGeneration") != o.GetGeneration():
			return "its controller has not seen it yet", true
		case have < want:
			return fmt.Sprintf("%d of %d pods are available", have, want), true
		}
		return "", true
	}
	paused, _, _ := unstructured.NestedBool(o.Object, "spec", "paused")
	suspended, _, _ := unstructured.NestedBool(o.Object, "spec", "suspend")
	onDelete := text(o, "spec", "updateStrategy", "type") == "OnDelete"
	switch kind := kindOf(it.Ref).String(); {
	case kind == "Job.batch" && condition(o, "Complete"), kind == "Job.batch" && suspended:
		return "", true
	case o.GetDeletionTimestamp() != nil:
		return "", false
	case hasFailed(it):
		return "it has failed: see its logs, and delete it to run it again", true
	case kind == "Job.batch":
		return "it has not completed yet", true
	case kind == "StatefulSet.apps" && onDelete, kind == "Deployment.apps" && paused, kind == "ReplicationController":
		return pods("availableReplicas", "spec", "replicas")
	case kind == "DaemonSet.apps" && onDelete:
		return pods("numberAvailable", "status", "desiredNumberScheduled")
	case kind == "PersistentVolume" && text(o, "status", "phase") == "Failed":
		return "Failed: " + text(o, "status", "message"), true
	}
	return "", false
}

// hasFailed reports whether the item has ended without success, so that waiting does not help.
func hasFailed(it *item) bool {
	if it.live == nil || it.terminating() {
		return false
	}
	kind := kindOf(it.Ref).String()
	jobFailed := kind == "Job.batch" && condition(it.live, "Failed")
	podFailed := kind == "Pod" && text(it.live, "status", "phase") == "Failed"
	return jobFailed || podFailed
}

// waitsForPod reports whether the item is a claim that is only bound once a pod uses it, such as a CronJob's.
func (p *pass) waitsForPod(ctx context.Context, it *item) (bool, error) {
	if kindOf(it.Ref).String() != "PersistentVolumeClaim" || it.live == nil || it.live.GetDeletionTimestamp() != nil {
		return false, nil
	}
	name := text(it.live, "spec", "storageClassName")
	if name == "" || text(it.live, "status", "phase") != "Pending" || it.live.GetAnnotations()["volume.kubernetes.io/selected-node"] != "" {
		return false, nil
	}
	class, err := get(ctx, p.kube, addons.Ref{Group: "storage.k8s.io", Kind: "StorageClass", Name: name})
	return class != nil && text(class, "volumeBindingMode") == "WaitForFirstConsumer", err
}

// lacksAddress reports whether the item is a LoadBalancer that nothing has given an address. It counts as ready,
// because its node ports work, and many clusters never give it one.
func lacksAddress(it *item) bool {
	if kindOf(it.Ref).String() != "Service" || it.live == nil || text(it.live, "spec", "type") != "LoadBalancer" {
		return false
	}
	if text(it.live, "spec", "loadBalancerClass") == "hactl.dev/nodes" { // it gets the nodes' addresses once a pod is ready
		return false
	}
	ingress, _, _ := unstructured.NestedSlice(it.live.Object, "status", "loadBalancer", "ingress")
	own, _, _ := unstructured.NestedSlice(it.live.Object, "spec", "externalIPs")
	return len(ingress)+len(own) == 0
}

// noPodAvailable tells an outage from a roll-out or a node that is down, in which some pods serve.
func noPodAvailable(it *item) bool {
	count, counts := map[string]string{"Deployment.apps": "availableReplicas", "DaemonSet.apps": "numberAvailable"}[kindOf(it.Ref).String()]
	available := it.live != nil && number(it.live, "status", count) != 0
	return counts && !available
}

// status sums up a pass that left these items, and failed if failed is not nil.
func (p *pass) status(ctx context.Context, items []*item, failed error) (addons.Status, error) {
	s := addons.Status{Generation: p.Generation, State: addons.Ready, Drifted: listed(p.drifted), Kept: listed(p.kept)}
	var unready []string
	hasStatus := map[schema.GroupKind]bool{}
	for _, it := range items {
		waits, err := p.waitsForPod(ctx, it)
		if err != nil {
			return s, err
		}
		awaited, err := p.awaitsReport(ctx, it, hasStatus)
		if err != nil {
			return s, err
		}
		why := p.unready(it)
		if why == "" && awaited {
			why = "its controller has not said yet whether it is ready"
		}
		if why != "" && !waits {
			unready = append(unready, fmt.Sprintf("%s: %s", it.Ref, why))
			s.Outage = s.Outage || noPodAvailable(it)
		} else if it.err == nil {
			s.Ready++
		}
	}
	nodes := &metav1.PartialObjectMetadataList{APIVersion: "v1", Kind: "NodeList"}
	needsNodes := failed == nil && slices.ContainsFunc(items, func(it *item) bool { return runsPods(it.Ref) })
	if needsNodes {
		if err := p.kube.List(ctx, nodes, client.Limit(1)); err != nil {
			return s, err
		}
	}
	switch lost := slices.IndexFunc(items, hasFailed); {
	case failed != nil:
		s.State, s.Message = addons.Failed, failed.Error()
	case p.Outdated != "" && p.Wanted():
		s.State, s.Message = addons.Failed, "it keeps its earlier objects: "+p.Outdated
	case len(p.leaving) > 0:
		s.State, s.Message = addons.Progressing, fmt.Sprintf("%s is not gone yet%s", p.leaving[0], andMore(len(p.leaving)-1))
		if !p.Wanted() {
			s.State = addons.Removing
		}
	case !p.Wanted():
		s.State = addons.Disabled
	case needsNodes && len(nodes.Items) == 0:
		s.State, s.Message = addons.Waiting, "the cluster has no nodes"
	case lost >= 0:
		s.State, s.Message = addons.Degraded, fmt.Sprintf("%s: %s%s", items[lost].Ref, p.unready(items[lost]), andMore(len(unready)-1))
	case len(unready) > 0:
		s.State, s.Message = addons.Progressing, unready[0]+andMore(len(unready)-1)
	}
	s = withRepairs(s, p.last.Repairs, p.repairs, time.Now())
	if i := slices.IndexFunc(items, lacksAddress); i >= 0 && s.Message == "" {
		s.Message = fmt.Sprintf("%s has no external address: no load balancer has given it one", items[i].Ref)
	}
	if len(s.Message) > maxMessage {
		s.Message = strings.ToValidUTF8(s.Message[:maxMessage/2]+" … "+s.Message[len(s.Message)-maxMessage/2:], "")
	}
	return s, nil
}

func listed[T any](all []T) []T { return all[:min(len(all), addons.MaxListed)] }

// after returns s as the status that follows last: with its beginning, and degraded if it has been on its
// way for too long.
func after(last, s addons.Status, now time.Time) addons.Status {
	underway := s.State == addons.Progressing || s.State == addons.Removing
	stuck := last.State == s.State && now.Sub(last.Since) > progressDeadline
	overdue := stuck || last.State == addons.Degraded
	if underway && overdue {
		s.State = addons.Degraded
	}
	s.Since = last.Since
	if s.State != last.State {
		s.Since = now.UTC().Truncate(time.Second)
	}
	return s
}
