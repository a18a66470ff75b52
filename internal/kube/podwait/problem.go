package podwait

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/conditions"
)

// Problem keeps a pod from running, and will probably not pass without help.
type Problem struct {
	Text, Hint string
}

const thisMachine = "this machine"

func pullHint(machine string) string {
	return "let " + machine + " reach the registry, or set images.mirror, or bring the images along: docs/images.md"
}

// pullPrefix is what the kubelet, gRPC and containerd put before the cause, naming the image each time.
var pullPrefix = regexp.MustCompile(`^((Back-off pulling image|failed to (get sandbox image|pull image|pull and unpack image|resolve reference)) "[^"]*": |` +
	`ErrImagePull: |rpc error: code = \w+ desc = )*`)

// logs has what the API does not know of a pod. Both return "" if they have nothing.
type logs interface {
	sandboxError(p *corev1.Pod) string
	lastLine(p *corev1.Pod, c corev1.ContainerStatus) string
}

// ProblemOf returns what the status of a pod on that node shows.
func ProblemOf(p *corev1.Pod, node string) Problem { return problemOf(p, node, noLogs{}) }

type noLogs struct{}

func (noLogs) sandboxError(*corev1.Pod) string                     { return "" }
func (noLogs) lastLine(*corev1.Pod, corev1.ContainerStatus) string { return "" }

// problemOf returns the zero Problem for a pod that runs, or is only starting.
func problemOf(p *corev1.Pod, machine string, l logs) Problem {
	name, describe := "pod "+p.Name, fmt.Sprintf("kubectl -n %s describe pod %s", p.Namespace, p.Name)
	if p.DeletionTimestamp != nil || p.Status.Reason == "Terminated" || p.Status.Reason == "NodeShutdown" { // a shutdown has stopped or refused it
		return Problem{}
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		waiting, ended := cmp.Or(c.State.Waiting, &corev1.ContainerStateWaiting{}), cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		switch {
		case waiting.Reason == "ErrImagePull" || waiting.Reason == "ImagePullBackOff":
			cause := cmp.Or(pullPrefix.ReplaceAllString(waiting.Message, ""), waiting.Reason)
			return Problem{fmt.Sprintf("the image %s cannot be pulled: %s", c.Image, cause), pullHint(machine)}
		case waiting.Reason == "ContainerCreating" || waiting.Reason == "PodInitializing":
			if conditions.OfPod(p, corev1.PodReadyToStartContainers).Status != corev1.ConditionTrue {
				return sandboxProblem(name, l.sandboxError(p))
			}
		case waiting.Reason == "CrashLoopBackOff", c.State.Terminated != nil && ended.ExitCode != 0 && c.RestartCount > 0:
			text := name + " keeps crashing"
			if ended != nil {
				text += fmt.Sprintf(", with exit code %d: %s", ended.ExitCode, cmp.Or(ended.Message, l.lastLine(p, c), ended.Reason))
			}
			return Problem{text, fmt.Sprintf("kubectl -n %s logs %s -c %s", p.Namespace, p.Name, c.Name)}
		case waiting.Reason != "":
			return Problem{fmt.Sprintf("%s cannot start: %s: %s", name, waiting.Reason, waiting.Message), describe}
		}
	}
	return Problem{}
}

// sandboxProblem does not name the pod for a failed pull, which all pods share.
func sandboxProblem(name, why string) Problem {
	cause := pullPrefix.ReplaceAllString(why, "")
	switch {
	case why == "":
		return Problem{}
	case strings.Contains(why, "pull"):
		return Problem{"no pod can start, because the sandbox image cannot be pulled: " + cause, pullHint(thisMachine)}
	}
	return Problem{name + " gets no sandbox: " + cause, "journalctl -u kubelet -u containerd"}
}

// pressureOf returns why the node itself repels pods.
func pressureOf(n *corev1.Node) Problem {
	for _, c := range n.Status.Conditions {
		if lacks, is := map[corev1.NodeConditionType]string{
			corev1.NodeDiskPressure: "disk space", corev1.NodeMemoryPressure: "memory", corev1.NodePIDPressure: "process IDs",
		}[c.Type]; is && c.Status == corev1.ConditionTrue {
			return Problem{fmt.Sprintf("this node takes no new pods: it has %s", c.Type), "free some " + lacks + ", or add more; kubectl describe node " + n.Name}
		}
	}
	return Problem{}
}

// unschedulable returns the problems of the pods that no node takes. It leaves out the spare replicas of a
// Deployment, which wait for another node on purpose, and all its pods while the node is too new to take any.
func unschedulable(pods []corev1.Pod, n *corev1.Node) (found []Problem) {
	isNew := slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeNotReady })
	for _, p := range pods {
		app := p.Labels["k8s-app"]
		daemon := len(p.OwnerReferences) > 0 && p.OwnerReferences[0].Kind == "DaemonSet"
		placed := slices.ContainsFunc(pods, func(other corev1.Pod) bool { return other.Labels["k8s-app"] == app && other.Spec.NodeName != "" })
		unserved := !placed && !isNew
		needsNode := daemon || unserved
		if c := conditions.OfPod(&p, corev1.PodScheduled); c.Reason == corev1.PodReasonUnschedulable && app != "" && needsNode {
			found = append(found, Problem{"no node takes the pod of " + app + ": " + c.Message,
				"add a node, or remove the taint or the shortage: kubectl describe nodes"})
		}
	}
	return found
}
