package failover

import (
	"reflect"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Shape returns why the replacement of a Deployment's pod is not known to be harmless, wherever the scheduler puts it.
// The template has what was asked for, and the pod what admission has added.
func Shape(p *corev1.Pod, set *appsv1.ReplicaSet, d *appsv1.Deployment) Obstacle {
	s := p.Spec
	s.NodeName = ""
	switch {
	case !surges(d):
		return NoRollout
	case !onlyKnownFields(s) || !onlyKnownFields(set.Spec.Template.Spec):
		return UnknownShape
	case slices.ContainsFunc(s.Tolerations, toleratesMark):
		return ToleratesMark
	case slices.ContainsFunc(slices.Concat(s.InitContainers, s.Containers), hasHostPort):
		return HostPort
	case !placedByOwnReplicas(p):
		return PlacedByOthers
	}
	return ""
}

// surges reports whether a Deployment lets an old and a new pod run together.
func surges(d *appsv1.Deployment) bool {
	if r := d.Spec.Strategy.RollingUpdate; r != nil && d.Spec.Replicas != nil && *d.Spec.Replicas == 1 {
		return strings.TrimSuffix(r.MaxSurge.String(), "%") != "0"
	}
	return d.Spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType
}

// onlyKnownFields lists what a pod may have. A field that Kubernetes adds keeps a pod in place until it is listed here.
func onlyKnownFields(s corev1.PodSpec) bool {
	known := []string{
		// These say how a pod runs, and not where.
		"ActiveDeadlineSeconds", "AutomountServiceAccountToken", "DeprecatedServiceAccount", "DNSConfig", "DNSPolicy", "EnableServiceLinks",
		"EphemeralContainers", "HostAliases", "Hostname", "HostnameOverride", "HostUsers", "ImagePullSecrets", "OS", "ReadinessGates", "RestartPolicy",
		"SecurityContext", "ServiceAccountName", "SetHostnameAsFQDN", "ShareProcessNamespace", "Subdomain", "TerminationGracePeriodSeconds",
		// Shape, Classify and Census judge these. A runtime class only adds a selector, tolerations and an overhead.
		"Affinity", "Containers", "InitContainers", "NodeSelector", "Overhead", "PreemptionPolicy", "Priority", "PriorityClassName", "Resources",
		"RuntimeClassName", "Tolerations", "TopologySpreadConstraints", "Volumes",
	}
	if s.SchedulerName == corev1.DefaultSchedulerName {
		s.SchedulerName = ""
	}
	for field, value := range reflect.ValueOf(s).Fields() {
		if !value.IsZero() && !slices.Contains(known, field.Name) {
			return false
		}
	}
	return true
}

func toleratesMark(t corev1.Toleration) bool {
	return slices.Contains([]string{"", Taint}, t.Key) && slices.Contains([]corev1.TaintEffect{"", corev1.TaintEffectNoSchedule}, t.Effect)
}

func hasHostPort(c corev1.Container) bool {
	return slices.ContainsFunc(c.Ports, func(port corev1.ContainerPort) bool { return port.HostPort != 0 })
}

// placedByOwnReplicas reports whether a pod needs no other pod nearby, and only avoids pods that are labelled like itself.
func placedByOwnReplicas(p *corev1.Pod) bool {
	if a := p.Spec.Affinity; a != nil && a.PodAffinity != nil && len(a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0 {
		return false
	}
	return !slices.ContainsFunc(avoided(p), func(s labels.Selector) bool { return s.Empty() || !s.Matches(labels.Set(p.Labels)) })
}

// avoided returns the selectors of the pods that can keep a pod off a node.
func avoided(p *corev1.Pod) (all []labels.Selector) {
	add := func(s *metav1.LabelSelector) {
		if s == nil { // it matches no pod
			return
		}
		selector, err := metav1.LabelSelectorAsSelector(s)
		if err != nil {
			selector = labels.Everything()
		}
		all = append(all, selector)
	}
	if a := p.Spec.Affinity; a != nil && a.PodAntiAffinity != nil {
		for _, term := range a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			add(term.LabelSelector)
		}
	}
	for _, c := range p.Spec.TopologySpreadConstraints {
		if c.WhenUnsatisfiable == corev1.DoNotSchedule {
			add(c.LabelSelector)
		}
	}
	return all
}
