package protect

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Name is the name of the policy, and of its binding.
const Name = "hactl-configmaps"

// ConfigMaps returns the names of the protected ConfigMaps, by namespace. They are protected while they do not
// exist, too, so that nobody creates one before hactl does.
func ConfigMaps() map[string][]string {
	return map[string][]string{
		"kube-system": {
			"hactl-nodes", "hactl-node-labels", "kubelet-config", "kubeadm-config", // joining.Publish writes these
			"flannel", "coredns", "kube-proxy", // the last one is kubeadm's
			"extension-apiserver-authentication", // the CAs that aggregated APIs trust
		},
		"local-path-storage": {"local-path-config"},
		"metallb-system":     {"metallb-excludel2", "metallb-memberlist-config"},
		"traefik":            {"traefik"},
		"hactl-logging":      {"collector"},
		"hactl-monitoring":   {"prometheus", "grafana"},
	}
}

// The specs have all fields that the API server would fill in, so that they can be compared with the stored ones. The name
// comes from the object, because a request that deletes a whole collection has none.
const (
	policySpec = `
failurePolicy: Fail
matchConstraints:
  matchPolicy: Equivalent
  objectSelector: {}
  namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [%s]}]}
  resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE, UPDATE, DELETE], scope: Namespaced}]
matchConditions:
  - name: protected
    expression: >-
      request.namespace + '/' + (request.operation == 'DELETE' ? oldObject : object).metadata.name in [%s]
validations:
  - expression: >-
      authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicybindings').name('` + Name + `').check('delete').allowed()
    reason: Forbidden
    message: machines follow this ConfigMap, so only cluster administrators may change it; see security.configMaps in cluster.yaml
`
	bindingSpec = "{policyName: %s, validationActions: [Deny]}"
)

func policy() string {
	byNamespace := ConfigMaps()
	namespaces := slices.Sorted(maps.Keys(byNamespace))
	var all []string
	for _, namespace := range namespaces {
		for _, name := range byNamespace[namespace] {
			all = append(all, "'"+namespace+"/"+name+"'")
		}
	}
	return fmt.Sprintf(policySpec, strings.Join(namespaces, ", "), strings.Join(all, ", "))
}

// Set creates or repairs the policy and its binding, or deletes them if on is false. It only writes a change.
func Set(ctx context.Context, api *apiclient.Client, on bool) error {
	return setPolicy(ctx, api, Name, policy(), on)
}

func setPolicy(ctx context.Context, api *apiclient.Client, name, spec string, on bool) error {
	if err := set(ctx, api, apiclient.AdmissionPolicies, name, spec, on); err != nil {
		return err
	}
	return set(ctx, api, apiclient.PolicyBindings, name, fmt.Sprintf(bindingSpec, name), on)
}

func set(ctx context.Context, api *apiclient.Client, r apiclient.Resource, name, text string, on bool) error {
	var spec, have map[string]any
	if err := yaml.Unmarshal([]byte(text), &spec); err != nil {
		return err
	}
	err := api.Get(ctx, r, name, &have)
	switch missing := apiclient.Is(err, http.StatusNotFound); {
	case missing && on:
		err = api.Create(ctx, r, map[string]any{"metadata": map[string]any{"name": name}, "spec": spec}, nil)
	case missing:
		return nil
	case err != nil:
	case !on:
		err = api.Delete(ctx, r, name)
	case !reflect.DeepEqual(have["spec"], spec):
		have["spec"] = spec
		err = api.Write(ctx, http.MethodPut, r.Named(name), have, nil)
	}
	if err != nil {
		return fmt.Errorf("%s/%s: %w", path.Base(string(r)), name, err)
	}
	return nil
}
