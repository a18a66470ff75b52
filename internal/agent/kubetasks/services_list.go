package kubetasks

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// service is a port of a Service, as webhooks and APIServices name it.
type service struct {
	Namespace, Name string
	Port            uint16
}

func (s service) String() string { return s.Namespace + "/" + s.Name }

// apiService is an APIService, which k8s.io/api lacks.
type apiService struct {
	Metadata metav1.ObjectMeta
	Spec     struct{ Service *admissionv1.ServiceReference }
	Status   struct{ Conditions []metav1.Condition }
}

// extensions returns the Services that API servers call, and why APIServices are down, by name. It
// leaves out conversion webhooks, because a list of all CRDs can have many megabytes.
func extensions(ctx context.Context, api *apiclient.Client) (called []service, down map[string]string, err error) {
	add := func(ref *admissionv1.ServiceReference) {
		if ref == nil {
			return
		}
		s := service{ref.Namespace, ref.Name, uint16(*cmp.Or(ref.Port, new(int32(443))))}
		if s.String() != "default/kubernetes" && !slices.Contains(called, s) {
			called = append(called, s)
		}
	}
	for _, r := range []apiclient.Resource{apiclient.MutatingWebhooks, apiclient.ValidatingWebhooks} {
		all, err := apiclient.List[apiclient.WebhookConfiguration](ctx, api, r, nil)
		if err != nil {
			return nil, nil, err
		}
		for _, c := range all {
			for _, w := range c.Webhooks {
				add(w.ClientConfig.Service)
			}
		}
	}
	all, err := apiclient.List[apiService](ctx, api, apiclient.APIServices, nil)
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
	return netip.AddrPortFrom(ip, s.Port).String()
}
