package kubetasks

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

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
	for _, r := range []apiclient.Resource{apiclient.MutatingWebhooks, apiclient.ValidatingWebhooks} {
		all, err := apiclient.List[struct {
			Webhooks []struct{ ClientConfig struct{ Service *service } }
		}](ctx, api, r, nil)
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
	}](ctx, api, apiclient.APIServices, nil)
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
	var object corev1.Service
	if api.Get(ctx, apiclient.Services.In(s.Namespace), s.Name, &object) != nil {
		return ""
	}
	ip, err := netip.ParseAddr(object.Spec.ClusterIP)
	if err != nil {
		return ""
	}
	if ready, _ := api.ServiceReady(ctx, s.Namespace, s.Name); !ready { // also after an error
		return ""
	}
	return netip.AddrPortFrom(ip, cmp.Or(s.Port, 443)).String()
}
