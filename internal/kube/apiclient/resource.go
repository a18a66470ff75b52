package apiclient

import (
	"context"
	"net/http"
	"net/url"
	"path"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Resource is the path of all objects of a kind, in the whole cluster or in one namespace.
type Resource string

// The resources that hactl uses.
const (
	ConfigMaps      Resource = "/api/v1/configmaps"
	Endpoints       Resource = "/api/v1/endpoints"
	Namespaces      Resource = "/api/v1/namespaces"
	Nodes           Resource = "/api/v1/nodes"
	Pods            Resource = "/api/v1/pods"
	Secrets         Resource = "/api/v1/secrets"
	ServiceAccounts Resource = "/api/v1/serviceaccounts"
	Services        Resource = "/api/v1/services"
	VolumeClaims    Resource = "/api/v1/persistentvolumeclaims"
	Volumes         Resource = "/api/v1/persistentvolumes"

	MutatingWebhooks     Resource = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
	ValidatingWebhooks   Resource = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
	AdmissionPolicies    Resource = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
	PolicyBindings       Resource = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
	APIServices          Resource = "/apis/apiregistration.k8s.io/v1/apiservices"
	Deployments          Resource = "/apis/apps/v1/deployments"
	ReplicaSets          Resource = "/apis/apps/v1/replicasets"
	SubjectAccessReviews Resource = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
	SigningRequests      Resource = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
	Leases               Resource = "/apis/coordination.k8s.io/v1/leases"
	EndpointSlices       Resource = "/apis/discovery.k8s.io/v1/endpointslices"
	NetworkPolicies      Resource = "/apis/networking.k8s.io/v1/networkpolicies"
	DisruptionBudgets    Resource = "/apis/policy/v1/poddisruptionbudgets"
	ClusterRoleBindings  Resource = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
	ClusterRoles         Resource = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
	RoleBindings         Resource = "/apis/rbac.authorization.k8s.io/v1/rolebindings"
	Roles                Resource = "/apis/rbac.authorization.k8s.io/v1/roles"
)

// In returns the part of r that is in a namespace.
func (r Resource) In(namespace string) Resource {
	group, name := path.Split(string(r))
	return Resource(group + "namespaces/" + url.PathEscape(namespace) + "/" + name)
}

// System returns the part of r that is in kube-system.
func (r Resource) System() Resource { return r.In(metav1.NamespaceSystem) }

// Named returns the path of one object.
func (r Resource) Named(name string) string { return string(r) + "/" + url.PathEscape(name) }

// With returns the path with a query, which is already escaped.
func (r Resource) With(query string) string { return string(r) + "?" + query }

// Named returns an object that has nothing but a name.
func Named(name string) metav1.PartialObjectMetadata {
	return metav1.PartialObjectMetadata{Name: name}
}

// Get reads an object into out, which can be nil.
func (c *Client) Get(ctx context.Context, r Resource, name string, out any) error {
	return c.Do(ctx, http.MethodGet, r.Named(name), nil, out)
}

// Create is a Write of a new object. The server knows its kind from r.
func (c *Client) Create(ctx context.Context, r Resource, object, out any) error {
	return c.Write(ctx, http.MethodPost, string(r), object, out)
}

// Patch is a Write of a merge patch. Kubernetes' types do not make good patches: they leave out a false
// or an empty value that is meant, and have others that are not.
func (c *Client) Patch(ctx context.Context, r Resource, name string, patch map[string]any) error {
	return c.Write(ctx, http.MethodPatch, r.Named(name), patch, nil)
}

// Delete is a Write that deletes an object.
func (c *Client) Delete(ctx context.Context, r Resource, name string) error {
	return c.Write(ctx, http.MethodDelete, r.Named(name), nil, nil)
}

// DeleteIf is Delete for an object that meets the preconditions. Otherwise the response is http.StatusConflict.
func (c *Client) DeleteIf(ctx context.Context, r Resource, name string, only metav1.Preconditions) error {
	options := metav1.DeleteOptions{APIVersion: "v1", Kind: "DeleteOptions", Preconditions: &only}
	return c.Write(ctx, http.MethodDelete, r.Named(name), options, nil)
}

// ForceDelete is Delete without waiting for a kubelet. An object that is gone is no error.
func (c *Client) ForceDelete(ctx context.Context, r Resource, name string) error {
	return Ignore(c.Write(ctx, http.MethodDelete, r.Named(name)+"?gracePeriodSeconds=0", nil, nil), http.StatusNotFound)
}
