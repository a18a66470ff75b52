package revoke

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Exposure is what a node has access to.
type Exposure struct {
	Registered bool     // there is such a Node
	Pods       []string // NAMESPACE/NAME
	Secrets    []string // NAMESPACE/NAME, of those that its pods name
}

// Inspect returns what the node has access to now.
func Inspect(ctx context.Context, api *apiclient.Client, node string) (e Exposure, err error) {
	if len(validation.IsDNS1123Subdomain(node)) > 0 {
		return e, exitcode.Errorf(exitcode.Usage, "%q is not the name of a node", node).WithHint("kubectl get nodes")
	}
	err = api.Get(ctx, apiclient.Nodes, node, nil)
	e.Registered = err == nil
	if err != nil && !apiclient.Is(err, http.StatusNotFound) {
		return e, fmt.Errorf("ask for node %s: %w", node, err)
	}
	type pod struct {
		Metadata struct{ Namespace, Name string }
		Spec     any // a newer Kubernetes may name Secrets in fields that corev1.PodSpec lacks
	}
	pods, err := apiclient.List[pod](ctx, api, apiclient.Pods, apiclient.OnNode(node))
	if err != nil {
		return e, fmt.Errorf("list the pods of node %s: %w", node, err)
	}
	secrets := map[string]bool{}
	for _, p := range pods {
		e.Pods = append(e.Pods, p.Metadata.Namespace+"/"+p.Metadata.Name)
		eachSecret("", p.Spec, func(name string) { secrets[p.Metadata.Namespace+"/"+name] = true })
	}
	e.Secrets = slices.Sorted(maps.Keys(secrets))
	return e, nil
}

// eachSecret reports the Secrets that a field of a pod's spec names. Kubernetes calls all such
// fields secretName, or puts a name into secret, secretKeyRef, imagePullSecrets and the like.
func eachSecret(field string, value any, found func(name string)) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			eachSecret(field, item, found)
		}
	case map[string]any:
		for key, inner := range v {
			inSecretRef := key == "name" && strings.Contains(strings.ToLower(field), "secret")
			namesSecret := key == "secretName" || inSecretRef
			if name, ok := inner.(string); ok && namesSecret {
				found(name)
			}
			eachSecret(key, inner, found)
		}
	}
}

// Node shuts the node out, and can be called again after an interruption. servers are the API
// servers, by master. Each has to confirm the denial before anything is deleted, unless it is
// unreachable: API servers read the policies when they start.
func Node(ctx context.Context, api *apiclient.Client, servers map[string]*apiclient.Client, node string) error {
	if err := deny(ctx, api, node); err != nil {
		return err
	}
	if err := awaitDenial(ctx, api, node); err != nil {
		return fmt.Errorf("check that node %s is denied: %w", node, err)
	}
	for master, server := range servers {
		err := awaitDenial(ctx, server, node)
		connection, ok := errors.AsType[*net.OpError](err)
		if down := ok && connection.Op == "dial"; err != nil && !down {
			return fmt.Errorf("check that the API server of %s denies node %s: %w", master, node, err)
		}
	}
	if err := remove(ctx, api, apiclient.Nodes, node); err != nil {
		return err
	}
	if err := removeRequests(ctx, api, node); err != nil {
		return err
	}
	return removePods(ctx, api, node)
}

// removeRequests deletes the node's signing requests, which somebody might approve later.
func removeRequests(ctx context.Context, api *apiclient.Client, node string) error {
	all, err := apiclient.List[certificatesv1.CertificateSigningRequest](ctx, api, apiclient.SigningRequests, nil)
	for _, r := range all {
		if r.Spec.Username == userPrefix+node {
			err = errors.Join(err, remove(ctx, api, apiclient.SigningRequests, r.Name))
		}
	}
	return err
}

// removePods returns an error while anything is left that gives the node rights.
func removePods(ctx context.Context, api *apiclient.Client, node string) error {
	e, err := Inspect(ctx, api, node)
	for _, pod := range e.Pods {
		namespace, name, _ := strings.Cut(pod, "/")
		err = errors.Join(err, remove(ctx, api, apiclient.Pods.In(namespace), name))
	}
	if err != nil {
		return err
	}
	const noFinalizers = `--type=merge -p '{"metadata":{"finalizers":null}}'`
	switch e, err = Inspect(ctx, api, node); {
	case err != nil:
		return err
	case e.Registered:
		return exitcode.Errorf(exitcode.Failed, "finalizers keep node %s, so it may get new pods and read their Secrets", node).
			WithHint("kubectl patch node %s %s; then the same command again", node, noFinalizers)
	case len(e.Pods) > 0:
		namespace, name, _ := strings.Cut(e.Pods[0], "/")
		return exitcode.Errorf(exitcode.Failed, "node %s can still read the Secrets of %s: finalizers keep them, or they were created again",
			node, strings.Join(e.Pods, ", ")).
			WithHint("kubectl -n %s patch pod %s %s; then the same command again", namespace, name, noFinalizers)
	}
	return nil
}

// remove deletes an object without waiting for a kubelet.
func remove(ctx context.Context, api *apiclient.Client, r apiclient.Resource, name string) error {
	if err := api.ForceDelete(ctx, r, name); err != nil {
		return fmt.Errorf("delete %s: %w", r.Named(name), err)
	}
	return nil
}
