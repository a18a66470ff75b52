package kubetasks

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"slices"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// service is a port of a Service, as webhooks and APIServices name it.
type service struct {
	Namespace, Name string
	Port            uint16
}

func (s service) String() string { return s.Namespace + "/" + s.Name }

// extensions returns the Services that API servers call, and why APIServices are down, by name. It
// leaves out conversion webhooks, because a list of all CRDs can have many megabytes.
func extensions(ctx context.Context, api *apiclient.Client) (called []service, down map[string]string, err error) {
	add := func(s *service) {
		if s != nil && s.String() != "default/kubernetes" && !slices.Contains(called, *s) {
			called = append(called, *s)
		}
	}
	for _, kind := range []string{"mutating", "validating"} {
		all, err := apiclient.List[struct {
			Webhooks []struct{ ClientConfig struct{ Service *service } }
		}](ctx, api, "/apis/admissionregistration.k8s.io/v1/"+kind+"webhookconfigurations", nil)
		if err != nil {
			return nil, nil, err
		}
		for _, c := range all {
			for _, w := range c.Webhooks {
				add(w.ClientConfig.Service)
			}
		}
	}
	all, err := apiclient.List[struct {
		Metadata struct{ Name string }
		Spec     struct{ Service *service }
		Status   struct {
			Conditions []struct{ Type, Status, Reason string }
		}
	}](ctx, api, "/apis/apiregistration.k8s.io/v1/apiservices", nil)
	down = map[string]string{}
	for _, a := range all {
		add(a.Spec.Service)
		for _, c := range a.Status.Conditions {
			if a.Spec.Service != nil && c.Type == "Available" && c.Status != "True" {
				down[a.Metadata.Name] = c.Reason
			}
		}
	}
	return called, down, err
}

// address returns where API servers connect to s. It is empty if a failure there would say nothing about
// the way: s is missing, has no cluster IP, or has no ready endpoint.
func (s service) address(ctx context.Context, api *apiclient.Client) string {
	in := "/namespaces/" + url.PathEscape(s.Namespace)
	var object struct {
		Spec struct{ ClusterIP string }
	}
	if api.Do(ctx, http.MethodGet, "/api/v1"+in+"/services/"+url.PathEscape(s.Name), nil, &object) != nil {
		return ""
	}
	ip, err := netip.ParseAddr(object.Spec.ClusterIP)
	if err != nil {
		return ""
	}
	all, _ := apiclient.List[struct { // after an error there are none
		Endpoints []struct{ Conditions struct{ Ready *bool } }
	}](ctx, api, "/apis/discovery.k8s.io/v1"+in+"/endpointslices", url.Values{"labelSelector": {"kubernetes.io/service-name=" + s.Name}})
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready == nil || *e.Conditions.Ready {
				return netip.AddrPortFrom(ip, cmp.Or(s.Port, 443)).String()
			}
		}
	}
	return ""
}
