package storage

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/volumes"
)

// A volume's node cannot change, so a move deletes the object and creates it again. Meanwhile this Secret has the new one.
const journalName, journalKey = "hactl-volume-move", "volume.json"

// settle ends the requests for a restore that their nodes have answered.
func settle(ctx context.Context, api *apiclient.Client, w view) error {
	if err := finishMove(ctx, api); err != nil {
		return err
	}
	for _, v := range w.volumes {
		r := v.Request()
		answer := w.reports[r.Node].Volumes[v.Name].Restored
		if r.ID == "" || answer.ID != r.ID {
			continue
		}
		nodes, err := volumes.Nodes(ctx, api)
		switch host := nodes[r.Node].Metadata.Labels[corev1.LabelHostname]; {
		case err != nil:
		case answer.Error != "", r.Node == v.Node(), host == "", !v.InUse(), nodes[v.Node()].Alive(): // a node that is back has newer data
			err = v.Annotate(ctx, api, volumes.RestoreRequest, nil)
		default:
			err = move(ctx, api, moved(v, host))
		}
		if apiclient.Ignore(err, http.StatusConflict) != nil {
			return fmt.Errorf("finish the restore of %s: %w", v.Claim(), err)
		}
	}
	return nil
}

// moved returns v as its request wants it. It still has the old UID.
func moved(v *volumes.Volume, host string) *volumes.Volume {
	next := &volumes.Volume{ObjectMeta: metav1.ObjectMeta{Name: v.Name, UID: v.UID, Labels: v.Labels, Annotations: maps.Clone(v.Annotations)}, Spec: v.Spec}
	delete(next.Annotations, volumes.RestoreRequest)
	next.Annotations[volumes.SelectedNode], next.Annotations[volumes.MovedFrom] = v.Request().Node, v.Node()
	next.Spec.Local = &corev1.LocalVolumeSource{Path: v.Request().Path}
	next.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{host}}},
	}}}}
	return next
}

func move(ctx context.Context, api *apiclient.Client, next *volumes.Volume) error {
	text, err := json.Marshal(next)
	if err == nil {
		err = api.Create(ctx, apiclient.Secrets.System(), corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: journalName}, Data: map[string][]byte{journalKey: text}}, nil)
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
	next := &volumes.Volume{}
	if err := json.Unmarshal(journal.Data[journalKey], next); err != nil {
		return fmt.Errorf("secret kube-system/%s: %w", journalName, err)
	}
	if err := replace(ctx, api, *next); err != nil {
		return err
	}
	if err := deleteOldPods(ctx, api, next); err != nil {
		return err
	}
	return api.DeleteIf(ctx, apiclient.Secrets.System(), journalName, metav1.Preconditions{UID: &journal.UID})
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
	claim := v.Spec.ClaimRef
	in := apiclient.Pods.In(claim.Namespace)
	pods, err := apiclient.List[corev1.Pod](ctx, api, in, url.Values{"fieldSelector": {"spec.nodeName=" + v.Annotations[volumes.MovedFrom]}})
	mounts := func(m corev1.Volume) bool {
		return m.PersistentVolumeClaim != nil && m.PersistentVolumeClaim.ClaimName == claim.Name
	}
	for _, pod := range pods {
		if err == nil && slices.ContainsFunc(pod.Spec.Volumes, mounts) {
			err = api.ForceDelete(ctx, in, pod.Name)
		}
	}
	return err
}
