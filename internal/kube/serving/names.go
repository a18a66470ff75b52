package serving

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Service is a Service whose names and addresses no node may claim.
type Service corev1.Service

// trimmed returns what Judge needs of the service.
func (s Service) trimmed() Service {
	return Service{Namespace: s.Namespace, Name: s.Name, Spec: corev1.ServiceSpec{ClusterIPs: s.Spec.ClusterIPs}}
}

func (s Service) String() string { return s.Namespace + "/" + s.Name }

// has reports whether ip is the service's. A cluster can have more ranges than the configured one.
func (s Service) has(ip netip.Addr) bool { return slices.Contains(s.Spec.ClusterIPs, ip.String()) }

// named reports whether the labels lead to the service or one of its pods, with the search path
// that pods have: [POD.]SERVICE[.NAMESPACE].
func (s Service) named(labels []string) bool {
	if n := len(labels); n > 1 && labels[n-1] == s.Namespace && labels[n-2] == s.Name {
		labels = labels[:n-1]
	}
	return len(labels) <= 2 && labels[len(labels)-1] == s.Name
}

// checkShortName refuses names that pods resolve inside the cluster, although they look like a
// machine's. Machines choose their names when they join.
func (f Facts) checkShortName(dns string) error {
	labels := strings.Split(dns, ".")
	if i := slices.IndexFunc(f.AllServices, func(s Service) bool { return s.named(labels) }); i >= 0 {
		return fmt.Errorf("%s is also a name of the service %s", dns, f.AllServices[i])
	}
	// SERVICE.NAMESPACE, of a service that may come later, and ADDRESS.NAMESPACE.pod[.DOMAIN].
	ofService, ofPod := len(labels) == 2, len(labels) > 2 && labels[2] == "pod"
	if namespaced := ofService || ofPod; namespaced && slices.Contains(f.Namespaces, labels[1]) {
		return fmt.Errorf("%s is also a name in the namespace %s", dns, labels[1])
	}
	return nil
}
