package master

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// Pod returns a static pod that runs one of the master's programs. It needs no image but the one that
// every node has.
func (h *Host) Pod(name string, command ...string) staticpod.Pod {
	return staticpod.Pod{Layout: h.layout, Podmaster: h.programs.Podmaster, Name: name, Command: command, Image: images.Pause}
}

// Supervised returns a service as the configuration's supervisor runs it. With the kubelet, a wrapper
// takes the place of each of Kubernetes' components. Their requests are kubeadm's.
func (h *Host) Supervised(s units.Service) units.Service {
	name := strings.TrimPrefix(s.Name, Podmaster)
	if !h.config.StaticPods() || !slices.Contains(kubeComponents, name) {
		return s
	}
	at := slices.Index(s.Exec, "--") + 1 // podmaster's command, or the whole line
	pod := h.Pod(name, s.Exec[at:]...)
	switch s.Name {
	case APIServer:
		pod.CPU, pod.Ready = "250m", kube.APIServerHealth(h.config, h.self).Ready
		pod.Writes = append([]string{h.layout.Logs()}, s.Writes...)
	case Podmaster + config.KubeControllerManager:
		pod.CPU, pod.Ready = "200m", kube.ControllerManagerHealth(h.self).Ready
	case Podmaster + config.KubeScheduler:
		pod.CPU, pod.Ready = "100m", kube.SchedulerHealth(h.self).Ready
	default: // a user's singleton with the API server's name
		return s
	}
	s.Exec, s.Root = slices.Concat(s.Exec[:at], pod.Wrapper()), true // the kubelet reads its manifest, and it signals the pod
	s.Writes = slices.Concat(s.Writes, []string{h.layout.Run(), staticpod.Manifests(h.layout)})
	return s
}
