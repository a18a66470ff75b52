package protect

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

const (
	// addressesName is the name of the policy for nodes' addresses, and of its binding.
	addressesName = "hactl-node-addresses"
	// swept marks the binding once no node has a name from the time before the policy.
	swept = "hactl/swept"
	// spreadTime is how long all API servers get to load a new policy. They look for one every second.
	spreadTime = 5 * time.Second
	refusal    = "only a cloud controller, which may delete nodes, can give a node other addresses than its name and InternalIPs"
)

// addressesSpec lets a node, and the pods whose tokens it holds, report no more than a kubelet does by itself. The list must
// not be empty, because a cloud controller replaces a list, but merges into one that was empty.
const addressesSpec = `
failurePolicy: Fail
matchConstraints:
  matchPolicy: Equivalent
  objectSelector: {}
  namespaceSelector: {}
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [nodes], operations: [CREATE], scope: Cluster}
    - {apiGroups: [""], apiVersions: [v1], resources: [nodes/status], operations: [UPDATE], scope: Cluster}
variables:
  - {name: all, expression: "has(object.status.addresses) ? object.status.addresses : []"}
  - {name: unchanged, expression: "oldObject != null && variables.all == (has(oldObject.status.addresses) ? oldObject.status.addresses : [])"}
  - {name: plain, expression: "variables.all.all(a, a.type == 'InternalIP' || a.type == 'Hostname' && a.address == object.metadata.name)"}
  - {name: controller, expression: "authorizer.group('').resource('nodes').name(object.metadata.name).check('delete').allowed()"}
validations:
  - expression: variables.unchanged || variables.plain && size(variables.all) > 0 || variables.controller
    reason: Forbidden
    message: ` + refusal

// SetAddresses reserves the nodes' further names and external addresses for a cloud controller, or ends that.
func SetAddresses(ctx context.Context, api *apiclient.Client, on bool) error {
	if err := setPolicy(ctx, api, addressesName, addressesSpec, on); err != nil || !on {
		return err
	}
	if done, err := HasAddresses(ctx, api); done || err != nil {
		return err
	}
	sleep.For(ctx, spreadTime)
	err := api.As("system:node:nobody.invalid", "system:nodes").
		Write(ctx, http.MethodPost, apiclient.Nodes.With("dryRun=All"), apiclient.Named("nobody.invalid"), nil)
	if answer := fmt.Sprint(err); !strings.Contains(answer, refusal) {
		return fmt.Errorf("the ValidatingAdmissionPolicy %s is not in force; is that admission plugin disabled? A trial got: %s", addressesName, answer)
	}
	if err := removeNames(ctx, api); err != nil {
		return err
	}
	return api.Patch(ctx, apiclient.PolicyBindings, addressesName, map[string]any{"metadata": map[string]any{"annotations": map[string]string{swept: "true"}}})
}

// HasAddresses reports whether SetAddresses has taken effect.
func HasAddresses(ctx context.Context, api *apiclient.Client) (bool, error) {
	var binding struct{ Metadata metav1.ObjectMeta }
	err := api.Get(ctx, apiclient.PolicyBindings, addressesName, &binding)
	return binding.Metadata.Annotations[swept] != "", apiclient.Ignore(err, http.StatusNotFound)
}

// removeNames removes the names that nodes may have given themselves. A cloud controller soon puts its own back.
func removeNames(ctx context.Context, api *apiclient.Client) error {
	nodes, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, func(n corev1.Node) corev1.Node {
		return corev1.Node{Name: n.Name, Status: corev1.NodeStatus{Addresses: n.Status.Addresses}}
	})
	for _, n := range nodes {
		kept := slices.DeleteFunc(slices.Clone(n.Status.Addresses), func(a corev1.NodeAddress) bool { return conditions.IsName(a) && a.Address != n.Name })
		if len(kept) == len(n.Status.Addresses) {
			continue
		}
		patch := map[string]any{"status": map[string]any{"addresses": kept}}
		if err := apiclient.Ignore(api.Write(ctx, http.MethodPatch, apiclient.Nodes.Named(n.Name)+"/status", patch, nil), http.StatusNotFound); err != nil {
			return fmt.Errorf("remove the further names of node %s: %w", n.Name, err)
		}
	}
	return err
}
