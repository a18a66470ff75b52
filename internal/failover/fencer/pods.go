package fencer

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

// learnPods asks which pods may go on, if that may have changed. It also makes sure that it can find their processes.
func (f *fencer) learnPods(ctx context.Context) error {
	f.mu.Lock()
	known, fenced := f.state.Spared, f.state.Fenced
	f.mu.Unlock()
	all, err := f.processes.scan()
	all = slices.DeleteFunc(all, func(p process) bool { return p.pod == "" })
	started := slices.ContainsFunc(all, func(p process) bool { _, ok := known[p.pod]; return !ok })
	stopped := slices.ContainsFunc(f.sharing, func(uid string) bool {
		return !slices.ContainsFunc(all, func(p process) bool { return p.pod == uid })
	})
	upToDate := len(all) > 0 && !started && !stopped && f.settled
	if err != nil || upToDate {
		return err
	}
	pods, err := apiclient.List[corev1.Pod](ctx, f.api, apiclient.Pods, apiclient.OnNode(f.node))
	if err != nil {
		return err
	}
	spared := map[string]bool{}
	f.settled, f.sharing = true, nil
	for _, p := range pods {
		if _, static := p.Annotations[corev1.MirrorPodAnnotationKey]; len(all) == 0 && !fenced && !static && p.Status.Phase == corev1.PodRunning {
			f.settled = false
			return errNoProcesses
		}
		pod, err := Classify(ctx, f.api, &p)
		if err != nil {
			continue // an unknown pod is not spared, and is asked for again
		}
		spared[string(p.UID)] = pod.Kind != failover.Exclusive
		if conditions.PodFinished(&p) {
			continue
		}
		if pod.NeedsReset() {
			f.sharing = append(f.sharing, string(p.UID))
		}
		f.settled = f.settled && metav1.GetControllerOfNoCopy(&p) != nil
	}
	return f.change(func(s *state, _ time.Duration) { s.Spared = spared })
}

// Classify is failover.Classify, with the pod's volumes from the API. Masters and nodes both use it, so that they agree.
func Classify(ctx context.Context, api *apiclient.Client, p *corev1.Pod) (failover.Pod, error) {
	volumes := map[string]*corev1.PersistentVolume{}
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		var claim corev1.PersistentVolumeClaim
		var volume *corev1.PersistentVolume
		name := v.PersistentVolumeClaim.ClaimName
		err := api.Get(ctx, apiclient.VolumeClaims.In(p.Namespace), name, &claim)
		if err == nil && claim.Spec.VolumeName != "" {
			err = api.Get(ctx, apiclient.Volumes, claim.Spec.VolumeName, &volume)
		}
		if apiclient.Ignore(err, http.StatusNotFound) != nil {
			return failover.Pod{}, fmt.Errorf("read the volume of claim %s/%s: %w", p.Namespace, name, err)
		}
		volumes[name] = volume
	}
	return failover.Classify(p, volumes), nil
}
