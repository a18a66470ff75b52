package telemetry

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/eviction"
)

const (
	// margin is how far above the kubelet's threshold a store is capped. Merging its files needs that much.
	margin = 2 << 30
	// lastMargin is where it is capped even if the restart takes it away from its data. The kubelet would soon evict pods.
	lastMargin = margin / 2
	// cappedAnnotation marks a Deployment whose command is the agents', and not a user's.
	cappedAnnotation = "hactl.dev/capped"
)

// checkRoom caps a store while its node's disk is near the kubelet's eviction threshold, and returns that as an error.
func checkRoom(ctx context.Context, api *apiclient.Client, s builtin.Store, onNode bool) error {
	path := apiclient.Deployments.In(s.Namespace).Named(s.Name)
	var d appsv1.Deployment
	if err := api.Do(ctx, http.MethodGet, path, nil, &d); err != nil {
		return err
	}
	capped := d.Annotations[cappedAnnotation] != ""
	if !onNode && !capped {
		return nil
	}
	pods, err := apiclient.List[corev1.Pod](ctx, api, apiclient.Pods.In(s.Namespace),
		url.Values{"labelSelector": {"k8s-app=" + s.Name}, "fieldSelector": {"status.phase=Running"}})
	if err != nil || len(pods) != 1 {
		return err
	}
	node := pods[0].Spec.NodeName
	free, reserve, err := nodeDisk(ctx, api, node)
	if apiclient.Is(err, http.StatusInternalServerError) {
		return nil // a kubelet that cannot measure its disk evicts nothing for it
	} else if err != nil {
		return fmt.Errorf("ask %s for its free space: %w", node, err)
	}
	short := onNode && isShort(free, reserve, capped)
	if patch := capPatch(&d, s, short, reserve); patch != nil {
		var n corev1.Node
		err = api.Get(ctx, apiclient.Nodes, node, &n)
		keepsData := capped || returnsTo(node, pods[0].Spec)
		harmless := keepsData && !n.Spec.Unschedulable
		urgent := short && free < reserve+lastMargin
		if mayRestart := harmless || urgent; mayRestart && err == nil {
			err = apiclient.Ignore(api.Do(ctx, http.MethodPatch, path, patch, nil), http.StatusConflict) // another master was first
		}
	}
	if err == nil && short {
		err = fmt.Errorf("the disk of %s is near the kubelet's eviction threshold; free %d MiB there", node, (reserve+2*margin-free)>>20+1)
	}
	return err
}

// isShort has a hysteresis, because each change restarts the store.
func isShort(free, reserve int64, was bool) bool {
	notRecovered := was && free < reserve+2*margin
	short := free < reserve+margin || notRecovered
	return reserve > 0 && short
}

// returnsTo reports whether a store's next pod would find its data on the node.
func returnsTo(node string, pod corev1.PodSpec) bool {
	if pod.Affinity == nil || pod.Affinity.NodeAffinity == nil {
		return !slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.HostPath != nil })
	}
	a := pod.Affinity.NodeAffinity
	return a.RequiredDuringSchedulingIgnoredDuringExecution != nil ||
		slices.ContainsFunc(a.PreferredDuringSchedulingIgnoredDuringExecution, func(term corev1.PreferredSchedulingTerm) bool {
			fields := term.Preference.MatchFields
			return len(fields) == 1 && slices.Equal(fields[0].Values, []string{node})
		})
}

// capPatch returns nil if nothing is to change. The manifests set no command, so the add-ons' applier leaves it alone.
func capPatch(d *appsv1.Deployment, s builtin.Store, short bool, reserve int64) map[string]any {
	containers := slices.Clone(d.Spec.Template.Spec.Containers)
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == s.Name })
	usersOwn := i >= 0 && containers[i].Command != nil && d.Annotations[cappedAnnotation] == ""
	if i < 0 || usersOwn {
		return nil
	}
	var command []string
	var mark any
	if image := containers[i].Image; short && strings.Contains(image, s.Image+":") && !strings.Contains(image, "distroless") {
		command, mark = s.Capped(reserve), "true"
	}
	if (command == nil) == (containers[i].Command == nil) {
		return nil
	}
	containers[i].Command = command
	return map[string]any{
		"metadata": map[string]any{"resourceVersion": d.ResourceVersion, "annotations": map[string]any{cappedAnnotation: mark}},
		"spec":     map[string]any{"template": map[string]any{"spec": map[string]any{"containers": containers}}},
	}
}

// nodeDisk asks a kubelet how many bytes of its disk are free, and how many must stay so.
func nodeDisk(ctx context.Context, api *apiclient.Client, node string) (free, reserve int64, err error) {
	type disk struct{ AvailableBytes, CapacityBytes uint64 }
	var said struct {
		KubeletConfig eviction.Settings
		Node          struct {
			Fs      disk
			Runtime struct{ ImageFs disk }
		}
	}
	for _, page := range []string{"stats/summary", "configz"} {
		err := api.Do(ctx, http.MethodGet, apiclient.Nodes.Named(node)+"/proxy/"+page, nil, &said)
		if apiclient.Ignore(err, http.StatusMethodNotAllowed) != nil { // without debugging handlers, assume the defaults
			return 0, 0, err
		}
	}
	fs, signals := said.Node.Fs, []string{"nodefs.available"}
	if said.Node.Runtime.ImageFs.CapacityBytes == fs.CapacityBytes {
		signals = append(signals, "imagefs.available")
	}
	return int64(fs.AvailableBytes), said.KubeletConfig.Reserve(fs.CapacityBytes, signals...), nil
}
