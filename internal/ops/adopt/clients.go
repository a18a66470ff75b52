package adopt

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/pki"
)

// checkClients refuses the firewalls and network policies that are known to be in the way.
func checkClients(ctx context.Context, l layout.Layout, p *plan.Plan) {
	blocked := make([][]preflight.BlockedPort, len(p.Cluster.Masters))
	var all sync.WaitGroup
	for i, m := range p.Cluster.OtherMasters(p.Master) {
		all.Go(func() { blocked[i] = preflight.BlockedPorts(ctx, p.Cluster, m) })
	}
	all.Wait()
	for _, port := range slices.Concat(blocked...) {
		p.Refuse("open that port among the masters", "%s cannot reach %s at %s: %s", p.Master, port.Master, port.Address, port.Why)
	}
	api, err := kube.API(l.Kubeconfig("admin"))
	if err == nil {
		defer api.Close()
		err = checkPolicies(ctx, api, p)
	}
	if err != nil {
		p.Refuse("kubectl --kubeconfig "+l.Kubeconfig("admin")+" must be able to list them", "the network policies cannot be read: %v", err)
	}
}

// pluginPolicies are the other resources that can limit connections to a port.
var pluginPolicies = []string{
	"cilium.io/v2/ciliumnetworkpolicies", "cilium.io/v2/ciliumclusterwidenetworkpolicies",
	"crd.projectcalico.org/v1/networkpolicies", "crd.projectcalico.org/v1/globalnetworkpolicies",
	"policy.networking.k8s.io/v1alpha1/adminnetworkpolicies", "policy.networking.k8s.io/v1alpha1/baselineadminnetworkpolicies",
}

func checkPolicies(ctx context.Context, api *apiclient.Client, p *plan.Plan) error {
	standard, err := apiclient.List[networkingv1.NetworkPolicy](ctx, api, apiclient.NetworkPolicies, nil)
	if err != nil {
		return err
	}
	var others []plan.PluginPolicy
	for _, resource := range pluginPolicies {
		more, err := apiclient.List[plan.PluginPolicy](ctx, api, apiclient.Resource("/apis/"+resource), nil)
		if err != nil && !apiclient.Is(err, http.StatusNotFound) {
			return fmt.Errorf("%s: %w", resource, err)
		}
		others = append(others, more...)
	}
	p.CheckPolicies(standard, others)
	return nil
}

// clientAddresses returns each host:port at which clients on this master may be using the API: the control-plane
// endpoint, the kubernetes Service, the servers in kubeconfigs, and the local addresses that the certificate names.
func clientAddresses(l layout.Layout, c *config.Cluster, f plan.Facts, local []netip.Addr) []string {
	var all []string
	if endpoint := plan.Endpoint(f.Kubeadm, c.FrontDoor.Port); endpoint != "" {
		all = append(all, endpoint)
	}
	if service, err := c.Kubernetes.ServiceIP(); err == nil {
		all = append(all, withPort(service, 443).String())
	}
	for _, user := range []string{"admin", "kubelet"} {
		k, _ := pki.ReadKubeconfig(l.Kubeconfig(user)) // an unreadable kubeconfig names no server
		if u, err := url.Parse(k.Server); err == nil && u.Host != "" {
			all = append(all, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
		}
	}
	for _, a := range local {
		if a == loopback4 || a == loopback6 || slices.Contains(f.Names, a.String()) {
			all = append(all, withPort(a, c.FrontDoor.Port).String())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// answering returns those addresses at which the API is ready now, and prints the others. A master may never have
// reached its own cloud balancer, for example.
func (s *session) answering(ctx context.Context, addresses []string) (found []string) {
	ctx, cancel := context.WithTimeout(ctx, attemptTime)
	defer cancel()
	failed := make([]error, len(addresses))
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() { failed[i] = ready(ctx, s.layout, address) })
	}
	all.Wait()
	for i, address := range addresses {
		if failed[i] == nil {
			found = append(found, address)
		} else {
			s.Say("%s does not lead to the API from this master, so the adoption does not test it", address)
		}
	}
	return found
}

// awaitClients keeps the turn until the API answers wherever it answered before the adoption.
func (s *session) awaitClients(ctx context.Context) (string, error) {
	for _, address := range s.before.Clients {
		// An address may lead to the masters in turn, so the API must answer several times in a row.
		for answers := 0; answers < 2*len(s.cluster.Masters); answers++ {
			err := s.until(ctx, func(ctx context.Context) error {
				if ready(ctx, s.layout, address) == nil {
					return nil
				}
				answers = 0
				return fmt.Errorf("the API no longer answers at %s; if that lasts, repair it, or run hactl adopt undo on all masters", address)
			})
			if err != nil {
				return "", err
			}
		}
	}
	return "the API answers at " + cmp.Or(strings.Join(s.before.Clients, ", "), s.cluster.BalancerAddress(s.self)), nil
}
