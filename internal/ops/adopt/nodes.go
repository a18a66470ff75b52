package adopt

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/ops/steps"
)

// The kubernetes Service may get the new port as early as the first turn. So each master first lets the nodes connect
// to its bridge. hactl cannot run a program on the nodes, but a kubelet makes a pod's probes from its node, to any host.
// A pod has one pause container for the new port, and one for the old, which tells a firewall from a node that is slow
// or has never reached this master.

const (
	probeLabel   = "hactl.dev/adopt-probe"
	maxProbed    = 32 // nodes
	probeEvery   = time.Second
	probePolls   = 60 // then the pods that have not reported are given up
	blockedPolls = 20 // a node counts as blocked if it reaches only the old port so often in a row

	newPort, oldPort = "new-port", "old-port" // the containers
)

// trimNode returns what the probes need of a node. Of its images, that is the pause image.
func trimNode(n corev1.Node) corev1.Node {
	pause := slices.DeleteFunc(n.Status.Images, func(i corev1.ContainerImage) bool { return !slices.ContainsFunc(i.Names, isPauseImage) })
	return corev1.Node{Name: n.Name, Status: corev1.NodeStatus{Conditions: n.Status.Conditions, Images: pause}}
}

func isPauseImage(name string) bool { return strings.Contains(name, "/pause:") }

// tryNodes refuses if a node reaches this master at the API server's old port, but not at the new port.
func (s *session) tryNodes(ctx context.Context) (string, error) {
	if s.before.NodesTried {
		return "they were tried before", nil
	}
	api, err := kube.API(s.layout.Kubeconfig("admin"))
	if err != nil {
		return "", err
	}
	defer api.Close()
	result, err := s.probeNodes(ctx, api)
	if err != nil {
		return "", err
	}
	s.before.NodesTried = true
	return result, s.before.write(s.layout)
}

func (s *session) probeNodes(ctx context.Context, api *apiclient.Client) (string, error) {
	nodes, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, url.Values{"labelSelector": {corev1.LabelOSStable + "=linux"}}, trimNode)
	if err != nil {
		return "", fmt.Errorf("list the nodes: %w", err)
	}
	if err := s.deleteProbes(ctx, api); err != nil { // the pods of a command that was killed
		return "", err
	}
	defer func() { _ = s.deleteProbes(context.WithoutCancel(ctx), api) }() // otherwise they end at their deadline
	address, probed := s.cluster.APIServerAddress(s.self), sample(nodes)
	var unknown []string
	waiting := map[string]int{} // how often each node has seemed blocked
	for _, n := range probed {
		name := n.Name
		if err := api.Create(ctx, apiclient.Pods.System(), s.probePod(name, pauseImage(append([]corev1.Node{n}, nodes...))), nil); err != nil {
			s.Say("no pod can be made on %s: %v", name, err)
			unknown = append(unknown, name)
			continue
		}
		waiting[name] = 0
	}
	if err := s.watchProbes(ctx, api, waiting); err != nil {
		return "", err
	}
	unknown = slices.AppendSeq(unknown, maps.Keys(waiting))
	if len(unknown) > 0 {
		slices.Sort(unknown)
		return fmt.Sprintf("NOT known whether these reach %s, so look at their firewalls: %s", address, strings.Join(unknown, ", ")), nil
	}
	return fmt.Sprintf("%d of %d nodes were tried, and reach %s", len(probed), len(nodes), address), nil
}

// watchProbes deletes the nodes that reach the new port from waiting.
func (s *session) watchProbes(ctx context.Context, api *apiclient.Client, waiting map[string]int) error {
	if len(waiting) == 0 {
		return nil
	}
	looks, suspects := 0, false
	more := func() (string, error) {
		looks++
		patient := looks < probePolls || suspects
		if len(waiting) > 0 && patient {
			return "some pods have yet to report", nil
		}
		return "", nil
	}
	ended := func(ctx context.Context, _ error) error { return context.Cause(ctx) }
	return steps.Wait{Every: probeEvery, Ended: ended}.Until(ctx, func(ctx context.Context) (string, error) {
		pods, err := apiclient.List[corev1.Pod](ctx, api, apiclient.Pods.System(), s.probeSelector())
		if err != nil {
			s.SayWaiting("the pods that try the new port cannot be listed")
			return more()
		}
		var blocked []string
		suspects = false
		for _, pod := range pods {
			node := pod.Spec.NodeName
			fresh, old := containerOf(pod, newPort), containerOf(pod, oldPort)
			switch seen, waits := waiting[node]; {
			case !waits || pod.DeletionTimestamp != nil:
			case fresh.Ready:
				delete(waiting, node)
			case !old.Ready || fresh.State.Running == nil:
				waiting[node] = 0
			case seen >= blockedPolls:
				blocked = append(blocked, node)
			default:
				waiting[node], suspects = seen+1, true
			}
		}
		if len(blocked) > 0 {
			return "", exitcode.Errorf(exitcode.Refused, "these nodes reach %s, but not %s, where their pods would use the API: %s",
				s.cluster.BalancerAddress(s.self), s.cluster.APIServerAddress(s.self), strings.Join(blocked, ", ")).
				WithHint("open the masters' port %d to all nodes and pods, and run the same command again; or hactl adopt undo", s.cluster.APIServer.Port)
		}
		return more()
	})
}

func containerOf(pod corev1.Pod, name string) corev1.ContainerStatus {
	for _, c := range pod.Status.ContainerStatuses {
		if c.Name == name {
			return c
		}
	}
	return corev1.ContainerStatus{}
}

// sample returns the ready nodes. If there are too many, sample picks nodes at even distances in the list,
// since the nodes of a pool have similar names.
func sample(nodes []corev1.Node) (some []corev1.Node) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n corev1.Node) bool { return !conditions.NodeReady(&n) })
	count := min(len(nodes), maxProbed)
	for i := range count {
		some = append(some, nodes[i*len(nodes)/count])
	}
	return some
}

// pauseImage returns the first pause image that a node reports. Each node only reports its largest images.
func pauseImage(nodes []corev1.Node) string {
	for _, n := range nodes {
		for _, image := range n.Status.Images {
			if at := slices.IndexFunc(image.Names, isPauseImage); at >= 0 {
				return image.Names[at]
			}
		}
	}
	return images.Pause
}

func (s *session) probePod(node, image string) corev1.Pod {
	container := func(name string, port int) corev1.Container {
		return corev1.Container{Name: name, Image: image, ImagePullPolicy: corev1.PullIfNotPresent, ReadinessProbe: &corev1.Probe{
			ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Host: s.self.Address, Port: intstr.FromInt(port)}},
			PeriodSeconds: 1, TimeoutSeconds: 3,
		}}
	}
	return corev1.Pod{
		GenerateName: "hactl-adopt-", Labels: map[string]string{probeLabel: s.self.Name},
		Spec: corev1.PodSpec{
			NodeName: node, HostNetwork: true, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			AutomountServiceAccountToken: new(false), TerminationGracePeriodSeconds: new(int64(1)), ActiveDeadlineSeconds: new(int64(600)),
			Containers: []corev1.Container{container(newPort, s.cluster.APIServer.Port), container(oldPort, s.cluster.FrontDoor.Port)},
		},
	}
}

func (s *session) probeSelector() url.Values {
	return url.Values{"labelSelector": {probeLabel + "=" + s.self.Name}}
}

// deleteProbes deletes this master's pods.
func (s *session) deleteProbes(ctx context.Context, api *apiclient.Client) error {
	if err := api.Do(ctx, http.MethodDelete, apiclient.Pods.System().With(s.probeSelector().Encode()), nil, nil); err != nil {
		return fmt.Errorf("delete the pods that try the new port: %w", err)
	}
	return nil
}
