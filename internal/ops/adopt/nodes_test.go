package adopt

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// handlerTransport answers without a network.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func apiOf(h http.HandlerFunc) *apiclient.Client {
	return apiclient.Over(&http.Client{Transport: handlerTransport(h)}, "https://api.example.test")
}

func nodeNamed(name string) (n corev1.Node) {
	n.Name = name
	if name != "down" {
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	}
	return n
}

// kubelets is an API whose nodes behave as their names say.
type kubelets struct {
	names []string
	pods  []corev1.Pod
	looks int
}

func (k *kubelets) serve(w http.ResponseWriter, r *http.Request) {
	var items []any
	switch {
	case r.URL.Path == "/api/v1/nodes":
		for _, name := range k.names {
			items = append(items, nodeNamed(name))
		}
	case r.Method == http.MethodPost:
		var pod corev1.Pod
		if json.NewDecoder(r.Body).Decode(&pod) != nil || pod.Spec.NodeName == "forbidden" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		k.pods = append(k.pods, pod)
	case r.URL.Query().Get("labelSelector") != probeLabel+"=m1": // it would also mean the pods of others
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == http.MethodDelete:
		k.pods = nil
	default:
		k.looks++
		for _, pod := range k.pods {
			items = append(items, k.probed(pod))
		}
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"items": items})
}

func (k *kubelets) probed(pod corev1.Pod) corev1.Pod {
	node := pod.Spec.NodeName
	if node == "imageless" || node == "late-firewalled" && k.looks < probePolls-1 {
		return pod
	}
	for _, c := range pod.Spec.Containers {
		to := c.ReadinessProbe.TCPSocket
		closed := strings.HasSuffix(node, "firewalled") || node == "slow" && k.looks < blockedPolls
		pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, corev1.ContainerStatus{
			Name: c.Name, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
			Ready: node != "remote" && to.Host == "192.0.2.1" && (to.Port.IntVal == 6443 || to.Port.IntVal == 6444 && !closed),
		})
	}
	return pod
}

func TestANodeThatOnlyReachesTheOldPortIsRefused(t *testing.T) {
	for _, c := range []struct {
		nodes, want string
		refused     bool
	}{
		{"open slow down", "2 of 3 nodes were tried, and reach 192.0.2.1:6444", false},
		{"open remote imageless forbidden", "their firewalls: forbidden, imageless, remote", false},
		{"open firewalled imageless", "would use the API: firewalled", true},
		{"late-firewalled", "would use the API: late-firewalled", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			k := kubelets{names: strings.Fields(c.nodes)}
			got, err := kubeadms("192.0.2.1").probeNodes(t.Context(), apiOf(k.serve))
			if !strings.Contains(fmt.Sprint(got, err), c.want) || c.refused != (exitcode.Of(err) == exitcode.Refused) {
				t.Errorf("%s: %q, %v", c.nodes, got, err)
			}
			if len(k.pods) > 0 {
				t.Errorf("%s: %d pods are left", c.nodes, len(k.pods))
			}
		})
	}
}

func TestEveryPoolOfALargeClusterIsTried(t *testing.T) {
	var nodes []corev1.Node
	for i := range 1000 {
		nodes = append(nodes, nodeNamed(fmt.Sprint("pool", i/50)))
	}
	some, pools := sample(nodes), map[string]bool{}
	for _, n := range some {
		pools[n.Name] = true
	}
	if len(some) != maxProbed || len(pools) != 20 {
		t.Errorf("%d nodes of %d pools", len(some), len(pools))
	}
}

func TestTheProbesNeedNoOtherRegistry(t *testing.T) {
	const mirrored = "registry.example.test/k8s/pause:3.10"
	nodes := make([]corev1.Node, 2)
	nodes[1].Status.Images = []corev1.ContainerImage{{Names: []string{"registry.example.test/app:1"}}, {Names: []string{mirrored}}}
	if got := pauseImage([]corev1.Node{nodes[0], trimNode(nodes[1])}); got != mirrored {
		t.Error(got)
	}
}
