package applier

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

const (
	// patience is how long an add-on may be on its way before it is degraded.
	patience = 5 * time.Minute
	// maxMessage limits Status.Message, in bytes: the server may quote a whole object.
	maxMessage = 1000
)

func runsPods(ref addons.Ref) bool {
	return slices.Contains([]string{"Deployment.apps", "DaemonSet.apps", "StatefulSet.apps", "ReplicaSet.apps", "Job.batch", "Pod"}, kindOf(ref).String())
}

// unready says why an object is not ready; empty: it is.
func (p *pass) unready(it *item) string {
	switch {
	case it.live == nil && (p.finished(it) || p.Policy == addons.LeaveAlone):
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
	result, err := kstatus.Compute(it.live)
	switch {
	case err != nil:
		return err.Error()
	case result.Status != kstatus.CurrentStatus:
		return strings.TrimSpace(string(result.Status) + ": " + result.Message)
	}
	return ""
}

// noPodAvailable tells an outage from a roll-out or a node that is down, in which some pods serve.
func noPodAvailable(it *item) bool {
	count, counts := map[string]string{"Deployment.apps": "availableReplicas", "DaemonSet.apps": "numberAvailable"}[kindOf(it.Ref).String()]
	return counts && (it.live == nil || number(it.live, "status", count) == 0)
}

// status sums up a pass that left these items, and failed if failed is not nil.
func (p *pass) status(ctx context.Context, items []*item, failed error) (addons.Status, error) {
	s := addons.Status{Generation: p.Generation, State: addons.Ready, Drifted: listed(p.drifted), Kept: listed(p.kept)}
	var unready []string
	for _, it := range items {
		if why := p.unready(it); why != "" {
			unready = append(unready, fmt.Sprintf("%s: %s", it.Ref, why))
			s.Outage = s.Outage || noPodAvailable(it)
		} else if it.err == nil {
			s.Ready++
		}
	}
	nodes := &metav1.PartialObjectMetadataList{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "NodeList"}}
	needsNodes := failed == nil && slices.ContainsFunc(items, func(it *item) bool { return runsPods(it.Ref) })
	if needsNodes {
		if err := p.kube.List(ctx, nodes, client.Limit(1)); err != nil {
			return s, err
		}
	}
	switch {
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
	case len(unready) > 0:
		s.State, s.Message = addons.Progressing, unready[0]+andMore(len(unready)-1)
	}
	if len(s.Message) > maxMessage {
		s.Message = strings.ToValidUTF8(s.Message[:maxMessage/2]+" … "+s.Message[len(s.Message)-maxMessage/2:], "")
	}
	return s, nil
}

func listed(refs []addons.Ref) []addons.Ref { return refs[:min(len(refs), addons.MaxListed)] }

// after returns s as the status that follows last: with its beginning, and degraded if it has been on its
// way for too long.
func after(last, s addons.Status, now time.Time) addons.Status {
	underway := s.State == addons.Progressing || s.State == addons.Removing
	if underway && (last.State == addons.Degraded || last.State == s.State && now.Sub(last.Since) > patience) {
		s.State = addons.Degraded
	}
	if s.Since = last.Since; s.State != last.State {
		s.Since = now.UTC().Truncate(time.Second)
	}
	return s
}
