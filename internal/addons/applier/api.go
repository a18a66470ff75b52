package applier

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/pki"
)

// requestTimeout is longer than an API server's own, so that a webhook or an aggregated API that hangs is an
// answer about one add-on, and not taken for a master that reaches nothing.
const requestTimeout = 70 * time.Second

// API is a connection to Kubernetes. Close it after use.
type API struct {
	server    string
	transport *http.Transport
}

// Connect returns the API that one of hactl's kubeconfigs names. It sends no request.
func Connect(kubeconfig string) (*API, error) {
	k, err := pki.ReadKubeconfig(kubeconfig)
	if err != nil {
		return nil, err
	}
	if len(k.CA) == 0 { // client-go would trust the machine's CAs
		return nil, fmt.Errorf("%s has no CA", kubeconfig)
	}
	conf, err := rest.TLSConfigFor(&rest.Config{TLSClientConfig: rest.TLSClientConfig{CAData: k.CA, CertData: k.Cert, KeyData: k.Key}})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kubeconfig, err)
	}
	return &API{k.Server, &http.Transport{TLSClientConfig: conf}}, nil
}

// Close closes the connections.
func (a *API) Close() { a.transport.CloseIdleConnections() }

// client returns a client that sends requests only while ctx lasts and gate allows them. It learns
// which kinds exist once, and again when it meets an unknown one.
func (a *API) client(ctx context.Context, gate func(*http.Request) error) (client.Client, error) {
	send := roundTripper(func(req *http.Request) (*http.Response, error) {
		if req.Context().Done() == nil { // discovery takes no context
			req = req.WithContext(ctx)
		}
		if err := gate(req); err != nil {
			if req.Body != nil {
				_ = req.Body.Close()
			}
			return nil, err
		}
		return a.transport.RoundTrip(req)
	})
	return client.New(
		&rest.Config{Host: a.server, QPS: -1, UserAgent: "hactl", WarningHandlerWithContext: rest.NoWarnings{}},
		client.Options{Scheme: runtime.NewScheme(), HTTPClient: &http.Client{
			Transport: send, Timeout: requestTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("User-Agent", "hactl")
	return f(req)
}

// get returns an object in that version of its API or, without one that is served, in the preferred; nil if
// the object or its kind does not exist.
func get(ctx context.Context, c client.Client, ref addons.Ref, version ...string) (*unstructured.Unstructured, error) {
	mapping, err := c.RESTMapper().RESTMapping(kindOf(ref), version...)
	if len(version) > 0 && meta.IsNoMatchError(err) { // its CRD may be about to get that version
		mapping, err = c.RESTMapper().RESTMapping(kindOf(ref))
	}
	live := &unstructured.Unstructured{}
	if err == nil {
		live.SetGroupVersionKind(mapping.GroupVersionKind)
		err = c.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, live)
	}
	switch {
	case err == nil:
		return live, nil
	case apierrors.IsNotFound(err) || meta.IsNoMatchError(err):
		return nil, nil
	}
	return nil, err
}

// remove deletes an object, unless it has changed since it was read.
func remove(ctx context.Context, c client.Client, live *unstructured.Unstructured, dependents metav1.DeletionPropagation) error {
	uid, version := live.GetUID(), live.GetResourceVersion()
	return client.IgnoreNotFound(c.Delete(ctx, live, client.Preconditions{UID: &uid, ResourceVersion: &version}, client.PropagationPolicy(dependents)))
}

// unreachable reports whether err is about the way to Kubernetes or etcd, and says nothing about an add-on.
func unreachable(err error) bool {
	return errors.As(err, new(net.Error)) || errors.Is(err, context.Canceled) || apierrors.IsTooManyRequests(err) || apierrors.IsUnauthorized(err)
}

func kindOf(ref addons.Ref) schema.GroupKind {
	return schema.GroupKind{Group: ref.Group, Kind: ref.Kind}
}

// stage is the place of a kind in the order of applying. Pruning takes the reverse order.
type stage int

const (
	namespaces stage = iota
	definitions
	resources
	customResources // their finalizers need the controllers among the resources
	webhooks        // and APIServices: they would be called before what serves them exists
)

func stageOf(ref addons.Ref) stage {
	switch kindOf(ref).String() {
	case "Namespace":
		return namespaces
	case "CustomResourceDefinition.apiextensions.k8s.io":
		return definitions
	}
	switch {
	case ref.Group == "admissionregistration.k8s.io" || ref.Group == "apiregistration.k8s.io":
		return webhooks
	case strings.Contains(ref.Group, ".") && !strings.HasSuffix(ref.Group, ".k8s.io"):
		return customResources
	}
	return resources
}

// holdsData reports whether deleting the object destroys what applying it again does not bring back.
func holdsData(ref addons.Ref) bool {
	isVolume := ref.Kind == "PersistentVolume" || ref.Kind == "PersistentVolumeClaim"
	isCoreVolume := ref.Group == "" && isVolume
	return stageOf(ref) <= definitions || isCoreVolume
}

// definedBy returns the kind that a CRD defines.
func definedBy(crd *unstructured.Unstructured) schema.GroupKind {
	return schema.GroupKind{Group: text(crd, "spec", "group"), Kind: text(crd, "spec", "names", "kind")}
}

func text(o *unstructured.Unstructured, path ...string) string {
	s, _, _ := unstructured.NestedString(o.Object, path...)
	return s
}

func number(o *unstructured.Unstructured, path ...string) int64 {
	n, _, _ := unstructured.NestedInt64(o.Object, path...)
	return n
}

// condition reports whether the object's condition of that type is True.
func condition(o *unstructured.Unstructured, name string) bool {
	for _, c := range stored.Items(o.Object, "status", "conditions") {
		if c["type"] == name {
			return c["status"] == "True"
		}
	}
	return false
}
