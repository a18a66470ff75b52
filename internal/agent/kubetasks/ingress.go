package kubetasks

import (
	"context"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	// Traefik copies the addresses of this Service to Ingresses and Gateways. See the manifest of the add-on ingress.
	ingressNamespace, ingressService = "traefik", "traefik-nodes"
	// ingressEvery is how long a change of a node's addresses can go unnoticed.
	ingressEvery = time.Minute
	// maxIngressAddresses fit into a DNS answer. The limit also spares a large cluster's Ingresses most updates.
	maxIngressAddresses = 25
)

// IngressAddresses publishes the addresses of the nodes on which the built-in ingress is ready. Traefik itself could
// only publish external addresses, and also those of lost nodes. Every master does that; none leads.
type IngressAddresses struct{ part.Env }

// Run publishes until ctx ends.
func (i IngressAddresses) Run(ctx context.Context) error {
	repeat(ctx, time.Second, maxBackoff, asAdmin(i.Layout, followIngress), func(err error) {
		i.Logger.Warn("cannot publish the addresses of the ingress", "err", err)
	})
	return nil
}

// servingNodes has the nodes with a ready pod, by name and by the family in which that pod has an address.
type servingNodes map[nodeInFamily]bool

type nodeInFamily struct {
	name string
	ipv4 bool
}

// followIngress publishes at once, and whenever other nodes serve, for the duration of ingressEvery.
func followIngress(ctx context.Context, api *apiclient.Client) error {
	ctx, cancel := context.WithTimeout(ctx, ingressEvery)
	defer cancel()
	endpoints := apiclient.EndpointSlices.In(ingressNamespace)
	ofService := url.Values{"labelSelector": {discoveryv1.LabelServiceName + "=" + ingressService}}
	var published servingNodes
	err := apiclient.Watch(ctx, api, endpoints, ofService, func(watch.EventType, *discoveryv1.EndpointSlice) error {
		all, err := apiclient.List[discoveryv1.EndpointSlice](ctx, api, endpoints, ofService) // the event has only a part
		serving := servingIn(all)
		if err != nil || maps.Equal(serving, published) {
			return err
		}
		published = serving
		return publishIngress(ctx, api, serving)
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func servingIn(all []discoveryv1.EndpointSlice) servingNodes {
	serving := servingNodes{}
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			ready := e.Conditions.Ready == nil || *e.Conditions.Ready
			if ready && e.NodeName != nil {
				serving[nodeInFamily{*e.NodeName, slice.AddressType == discoveryv1.AddressTypeIPv4}] = true
			}
		}
	}
	return serving
}

// publishIngress keeps the last addresses while no node serves, because DNS records would be deleted with them.
func publishIngress(ctx context.Context, api *apiclient.Client, serving servingNodes) error {
	ofNodes, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, serving.addresses)
	want := ingressStatus(slices.Concat(ofNodes...))
	if err != nil || len(want.Ingress) == 0 {
		return err
	}
	var service corev1.Service
	services := apiclient.Services.In(ingressNamespace)
	err = api.Get(ctx, services, ingressService, &service)
	if err == nil && !reflect.DeepEqual(service.Status.LoadBalancer, want) {
		err = api.Write(ctx, http.MethodPatch, services.Named(ingressService)+"/status", map[string]any{"status": corev1.ServiceStatus{LoadBalancer: want}}, nil)
	}
	return apiclient.Ignore(err, http.StatusNotFound)
}

// addresses returns the IP addresses at which a node serves.
func (s servingNodes) addresses(n corev1.Node) []corev1.NodeAddress {
	return slices.DeleteFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool {
		ip, _ := netip.ParseAddr(a.Address)
		return !ip.IsGlobalUnicast() || !s[nodeInFamily{n.Name, ip.Is4()}]
	})
}

// ingressStatus lists the external addresses, or the internal ones if there are none. Clients could not reach all of a mix.
func ingressStatus(addresses []corev1.NodeAddress) (s corev1.LoadBalancerStatus) {
	byType := map[corev1.NodeAddressType][]string{}
	for _, a := range addresses {
		byType[a.Type] = append(byType[a.Type], a.Address)
	}
	ips := byType[corev1.NodeExternalIP]
	if len(ips) == 0 {
		ips = byType[corev1.NodeInternalIP]
	}
	ips = ips[:min(len(ips), maxIngressAddresses)]
	slices.Sort(ips)
	for _, ip := range slices.Compact(ips) { // with the mode Proxy, kube-proxy leaves packets for the address alone
		s.Ingress = append(s.Ingress, corev1.LoadBalancerIngress{IP: ip, IPMode: new(corev1.LoadBalancerIPModeProxy)})
	}
	return s
}
