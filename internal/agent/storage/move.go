package storage

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/volumes"
)

// A volume's node cannot change, so a move deletes the object and creates it again. Meanwhile this Secret has the new ones.
const journalName, journalKey = "hactl-volume-move", "volumes.json"

// settle ends the requests for a restore that are answered or overtaken. A node's volumes move together, since a pod may need several.
func settle(ctx context.Context, api *apiclient.Client, w view) error {
	asked := slices.DeleteFunc(slices.Clone(w.volumes), func(v *volumes.Volume) bool { return v.Request().ID == "" })
	if err := finishMove(ctx, api); err != nil || len(asked) == 0 {
		return err
	}
	nodes, err := volumes.Nodes(ctx, api)
	if err != nil {
		return err
	}
	ready, waits := map[string][]*volumes.Volume{}, map[string]bool{}
	for _, v := range asked {
		r := v.Request()
		answer, host := w.reports[r.Node].Volumes[v.Name].Restored, nodes[r.Node].Labels[corev1.LabelHostname]
		var failed error
		switch leaves := r.Node != v.Node(); {
		case !v.InUse(), leaves && nodes[v.Node()].Alive(): // a node that is back has newer data
		case r.List && w.reports[r.Node].Listings[v.Name].ID == r.ID:
		case answer.ID != r.ID:
			waits[v.Node()] = waits[v.Node()] || leaves
			continue
		case !leaves:
			failed = deleteStalePods(ctx, api, v, answer.At)
		case answer.Error == "" && host != "":
			ready[v.Node()] = append(ready[v.Node()], moved(v, host))
			continue
		}
		if failed == nil {
			failed = v.Annotate(ctx, api, volumes.RestoreRequest, nil)
		}
		if apiclient.Ignore(failed, http.StatusConflict) != nil {
			err = fmt.Errorf("finish the restore of %s: %w", v.Claim(), failed)
		}
	}
	for node, all := range ready {
		if waits[node] {
			continue
		}
		if err := move(ctx, api, all); apiclient.Ignore(err, http.StatusConflict) != nil {
			return fmt.Errorf("move the volumes of %s: %w", node, err)
		}
	}
	return err
}

// moved returns v as its request wants it. It still has the old UID.
func moved(v *volumes.Volume, host string) *volumes.Volume {
	next := &volumes.Volume{Name: v.Name, UID: v.UID, Labels: v.Labels, Annotations: maps.Clone(v.Annotations), Spec: v.Spec}
	delete(next.Annotations, volumes.RestoreRequest)
	next.Annotations[volumes.SelectedNode], next.Annotations[volumes.MovedFrom] = v.Request().Node, v.Node()
	next.Spec.Local = &corev1.LocalVolumeSource{Path: v.Request().Path}
	next.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{host}}},
	}}}}
	return next
}

func move(ctx context.Context, api *apiclient.Client, next []*volumes.Volume) error {
	text, err := json.Marshal(next)
	if err == nil {
		secret := corev1.Secret{Name: journalName, Data: map[string][]byte{journalKey: text}}
		err = api.Create(ctx, apiclient.Secrets.System(), secret, nil)
	}
	if err != nil {
		return err
	}
	return finishMove(ctx, api)
}

// finishMove does what is left of the move in the journal. The claim stays, and binds to the new object.
func finishMove(ctx context.Context, api *apiclient.Client) error {
	var journal corev1.Secret
	if err := api.Get(ctx, apiclient.Secrets.System(), journalName, &journal); err != nil {
		return apiclient.Ignore(err, http.StatusNotFound)
	}
	var all []*volumes.Volume
	if err := json.Unmarshal(journal.Data[journalKey], &all); err != nil {
		return fmt.Errorf("secret kube-system/%s: %w", journalName, err)
	}
	off, err := isAborted(ctx, api, all)
	if err != nil {
		return err
	}
	if off {
		all = nil
	}
	for _, next := range all {
		if err := replace(ctx, api, *next); err != nil {
			return err
		}
		if err := deleteOldPods(ctx, api, next); err != nil {
			return err
		}
	}
	return api.DeleteIf(ctx, apiclient.Secrets.System(), journalName, metav1.Preconditions{UID: &journal.UID})
}

// isAborted reports whether the volumes' node is back before the first of them was touched.
func isAborted(ctx context.Context, api *apiclient.Client, all []*volumes.Volume) (bool, error) {
	if len(all) == 0 {
		return true, nil
	}
	var old volumes.Volume
	if err := api.Get(ctx, apiclient.Volumes, all[0].Name, &old); err != nil {
		return false, apiclient.Ignore(err, http.StatusNotFound)
	}
	nodes, err := volumes.Nodes(ctx, api)
	return old.UID == all[0].UID && old.DeletionTimestamp == nil && nodes[old.Node()].Alive(), err
}

func replace(ctx context.Context, api *apiclient.Client, next volumes.Volume) error {
	err := api.DeleteIf(ctx, apiclient.Volumes, next.Name, metav1.Preconditions{UID: &next.UID})
	if apiclient.Is(err, http.StatusConflict) { // it is the new one
		return nil
	}
	if err == nil {
		err = api.Patch(ctx, apiclient.Volumes, next.Name, map[string]any{"metadata": map[string]any{"uid": next.UID, "finalizers": nil}})
	}
	if apiclient.Ignore(err, http.StatusNotFound) != nil {
		return err
	}
	next.UID = ""
	return api.Create(ctx, apiclient.Volumes, next, nil)
}

// deleteOldPods deletes the volume's pods on its former node, whose kubelet cannot confirm that.
func deleteOldPods(ctx context.Context, api *apiclient.Client, v *volumes.Volume) error {
	return eachPod(ctx, api, v, v.Annotations[volumes.MovedFrom], func(in apiclient.Resource, pod corev1.Pod) error {
		return api.ForceDelete(ctx, in, pod.Name)
	})
}

// deleteStalePods deletes the pods that have mounted the volume before it was restored, and so hold its former directory.
// A kubelet makes a pod's sandbox after its mounts. Both times are from the node's clock.
func deleteStalePods(ctx context.Context, api *apiclient.Client, v *volumes.Volume, restored time.Time) error {
	return eachPod(ctx, api, v, v.Node(), func(in apiclient.Resource, pod corev1.Pod) error {
		if c := conditions.OfPod(&pod, corev1.PodReadyToStartContainers); c.Status != corev1.ConditionTrue || c.LastTransitionTime.Unix() >= restored.Unix() {
			return nil
		}
		return apiclient.Ignore(api.Delete(ctx, in, pod.Name), http.StatusNotFound)
	})
}

// eachPod calls do for the volume's pods on a node.
func eachPod(ctx context.Context, api *apiclient.Client, v *volumes.Volume, node string, do func(apiclient.Resource, corev1.Pod) error) error {
	claim := v.Spec.ClaimRef
	in := apiclient.Pods.In(claim.Namespace)
	pods, err := apiclient.List[corev1.Pod](ctx, api, in, apiclient.OnNode(node))
	mounts := func(m corev1.Volume) bool {
		return m.PersistentVolumeClaim != nil && m.PersistentVolumeClaim.ClaimName == claim.Name
	}
	for _, pod := range pods {
		if err == nil && slices.ContainsFunc(pod.Spec.Volumes, mounts) {
			err = do(in, pod)
		}
	}
	return err
}
