package addon

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/workload"
)

const (
	traefik                    = "traefik" // the name of the ingress' namespace, Service and class
	metalLB apiclient.Resource = "/apis/metallb.io/v1beta1/namespaces/metallb-system/"
	// answerWithin is how long an ingress that is ready may fail to answer. Then a firewall is the likely
	// cause, or the application's own answer is an error.
	answerWithin = 30 * time.Second
	maxAsked     = 10 // addresses, and routes

	describeService = "kubectl -n traefik describe service traefik"
)

// ingress checks that the built-in ingress serves. A master does that, because the desk may have no way to it.
type ingress struct {
	api    *apiclient.Client
	port   string
	onNode bool // this machine reaches pods
}

// obstacles returns why a client would get no page. It leaves out the routes of add-ons that have an obstacle already.
func (in ingress) obstacles(ctx context.Context, known []obstacle) ([]obstacle, error) {
	pods, err := apiclient.List[corev1.Pod](ctx, in.api, apiclient.Pods.In(traefik), url.Values{"labelSelector": {"k8s-app=" + traefik}})
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return !workload.Serves(&p) })
	if len(pods) == 0 {
		return nil, err
	}
	var service corev1.Service
	if err := apiclient.Ignore(in.api.Get(ctx, apiclient.Services.In(traefik), traefik, &service), http.StatusNotFound); err != nil {
		return nil, err
	}
	var addresses []string
	onNodes := slices.ContainsFunc(pods[0].OwnerReferences, func(o metav1.OwnerReference) bool { return o.Kind == "DaemonSet" })
	switch {
	case service.Spec.Type != corev1.ServiceTypeLoadBalancer:
	case onNodes && len(service.Status.LoadBalancer.Ingress) == 0:
		return []obstacle{{
			addon: config.AddonIngress, text: "the ingress has no address: no cloud controller has given it a balancer",
			hint: describeService, patience: 2 * grace, excused: true,
		}}, nil
	case !onNodes: // a cloud's balancer is not asked, because it may admit no master
		if found, err := in.unannounced(ctx, &service); err != nil || found != nil {
			return found, err
		}
		addresses = append(addresses, service.Status.LoadBalancer.Ingress[0].IP)
	}
	slices.SortFunc(pods, func(a, b corev1.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	for _, p := range pods[:min(len(pods), maxAsked)] { // each is ready before it has loaded the routes
		if service.Name == "" || onNodes {
			addresses = append(addresses, p.Status.HostIP)
		} else if in.onNode {
			addresses = append(addresses, p.Status.PodIP)
		}
	}
	routes, err := in.routes(ctx, known, isNew(&pods[0]))
	if err != nil {
		return nil, err
	}
	var all errgroup.Group
	for _, address := range addresses {
		for _, route := range append(routes, url.URL{}) {
			all.Go(func() error { return askIngress(ctx, net.JoinHostPort(address, in.port), route) })
		}
	}
	var found []obstacle
	if err := all.Wait(); err != nil {
		found = append(found, obstacle{
			addon: config.AddonIngress, text: "a master gets no page from the ingress: " + err.Error(),
			hint: "check the firewall for port 80; kubectl describe ingress --all-namespaces", patience: answerWithin, excused: true,
		})
	}
	return found, nil
}

// unannounced returns an obstacle until the Service has an address that the network knows of. A request from a node
// would not show that, because kube-proxy takes a short cut.
func (in ingress) unannounced(ctx context.Context, service *corev1.Service) ([]obstacle, error) {
	o := obstacle{addon: config.AddonIngress, hint: describeService, patience: 2 * grace}
	if len(service.Status.LoadBalancer.Ingress) == 0 {
		pools, err := apiclient.List[struct{}](ctx, in.api, metalLB+"ipaddresspools", nil)
		o.text = "the ingress has no address: MetalLB has given it none"
		if len(pools) == 0 { // the user brings them
			o.text, o.patience, o.excused = "the ingress has no address: MetalLB has no pool", settleTime, true
		}
		return []obstacle{o}, apiclient.Ignore(err, http.StatusNotFound)
	}
	if service.Annotations["metallb.io/ip-allocated-from-pool"] != "default" {
		return nil, nil
	}
	if err := in.api.Get(ctx, metalLB+"l2advertisements", "default", nil); err != nil {
		return nil, apiclient.Ignore(err, http.StatusNotFound) // BGP
	}
	announcers, err := apiclient.List[struct{}](ctx, in.api, metalLB+"servicel2statuses",
		url.Values{"labelSelector": {"metallb.io/service-name=traefik,metallb.io/service-namespace=traefik"}})
	if len(announcers) > 0 {
		return nil, nil
	}
	o.text = "no node announces the ingress' address " + service.Status.LoadBalancer.Ingress[0].IP
	return []obstacle{o}, err
}

// routes returns the first route of the add-ons' newest Ingresses. One that Traefik has long had is left out, because
// an application's own errors look like Traefik's.
func (in ingress) routes(ctx context.Context, known []obstacle, restarted bool) (routes []url.URL, err error) {
	all, err := apiclient.List[networkingv1.Ingress](ctx, in.api, "/apis/networking.k8s.io/v1/ingresses", url.Values{"labelSelector": {addons.Label}})
	slices.SortFunc(all, func(a, b networkingv1.Ingress) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	for _, i := range all {
		class, rules := i.Spec.IngressClassName, i.Spec.Rules
		switch {
		case class != nil && *class != traefik, len(i.Spec.TLS) > 0, !restarted && !isNew(&i):
		case slices.ContainsFunc(known, func(o obstacle) bool { return o.addon == i.Labels[addons.Label] }):
		case len(rules) > 0 && rules[0].HTTP != nil && len(rules[0].HTTP.Paths) > 0:
			routes = append(routes, url.URL{Host: strings.Replace(rules[0].Host, "*", "any", 1), Path: cmp.Or(rules[0].HTTP.Paths[0].Path, "/")})
		case i.Spec.DefaultBackend != nil:
			routes = append(routes, url.URL{Path: "/"})
		}
	}
	return routes[:min(len(routes), maxAsked)], err
}

// isNew reports whether this run of hactl apply may have created an object.
func isNew(o metav1.Object) bool { return time.Since(o.GetCreationTimestamp().Time) < 15*time.Minute }

// askIngress returns an error if the route is unknown at address, or leads to no pod. For the zero route any answer will do.
func askIngress(ctx context.Context, address string, route url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	req := &http.Request{URL: &url.URL{Scheme: "http", Host: address, Path: route.Path}, Host: route.Host, Header: http.Header{"User-Agent": {"hactl"}}}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 32)) // one that breaks off is not Traefik's own
	unrouted := resp.StatusCode >= http.StatusBadGateway || string(body) == "404 page not found\n"
	if route.Path != "" && unrouted {
		return fmt.Errorf("%s answers %s for %s%s", address, resp.Status, route.Host, route.Path)
	}
	return nil
}
