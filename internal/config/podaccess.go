package config

import "slices"

// The values of APIServer.PodAccess: what keeps the kubernetes Service from leading to a lost API server.
const (
	PodsBalancer  = "balancer"  // it leads through each node's balancer, and PodsEndpoints applies, too
	PodsEndpoints = "endpoints" // its endpoints follow the balancers' health checks
	PodsStock     = "stock"     // only the API servers' own leases
)

// PodAccess returns the effective APIServer.PodAccess.
func (c *Cluster) PodAccess() string {
	switch {
	case c.APIServer.PodAccess != "":
		return c.APIServer.PodAccess
	case c.APIVersion == V1:
		return PodsBalancer
	}
	return PodsStock
}

func (k *checker) podAccess(a APIServer) {
	if !slices.Contains([]string{"", PodsBalancer, PodsEndpoints, PodsStock}, a.PodAccess) {
		k.bad("apiServer.podAccess", a.PodAccess, "must be %s, %s or %s", PodsBalancer, PodsEndpoints, PodsStock)
	}
}
