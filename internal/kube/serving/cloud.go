package serving

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/kube/conditions"
)

// isInstance reports whether a cloud controller's entries for n describe the machine of that name. A node chooses the
// instance that the controller looks up, but another instance does not have the address in cluster.yaml.
func (f Facts) isInstance(n Node) bool {
	listed, ok := f.Cloud[n.Name]
	return ok && n.has(listed)
}

// namedByCloud reports whether the cloud has given n a name.
func (f Facts) namedByCloud(n Node, dns string) bool {
	isPlain := len(validation.IsDNS1123Subdomain(dns)) == 0
	return isPlain && f.isInstance(n) && n.isCalled(dns)
}

// isBehindNAT reports whether the cloud has written n's addresses, which its machine need not have. No node can write an ExternalIP.
func (f Facts) isBehindNAT(n Node) bool {
	external := slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeExternalIP })
	return external && f.isInstance(n)
}

// isCalled reports whether dns is one of the node's names.
func (n Node) isCalled(dns string) bool {
	return strings.EqualFold(n.Name, dns) ||
		slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return conditions.IsName(a) && strings.EqualFold(a.Address, dns) })
}
