package revoke

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	userPrefix = "system:node:"
	// policyPrefix begins the name of each policy.
	policyPrefix = "hactl-revoked-node-"
	// refusal is the policy's message.
	refusal = "this node was revoked with hactl cert revoke-node"
	// checkEvery is the pause between two checks of an API server.
	checkEvery = 200 * time.Millisecond
)

// PolicyName returns the name of the ValidatingAdmissionPolicy that denies the node's writes, and of
// its binding.
func PolicyName(node string) string {
	if len(policyPrefix+node) > validation.DNS1123SubdomainMaxLength {
		return fmt.Sprintf("%s%x", policyPrefix, sha256.Sum256([]byte(node)))
	}
	return policyPrefix + node
}

// List returns the revoked nodes, and never nil. A name that is too long for its policy's name is listed as its hash.
func List(ctx context.Context, api *apiclient.Client) ([]string, error) {
	policies, err := apiclient.List[metav1.PartialObjectMetadata](ctx, api, apiclient.AdmissionPolicies, nil)
	nodes := []string{}
	for _, p := range policies {
		if node, ok := strings.CutPrefix(p.Name, policyPrefix); ok {
			nodes = append(nodes, node)
		}
	}
	return nodes, apiclient.Ignore(err, http.StatusNotFound) // without that API no node can be revoked
}

// Among reports whether a result of List has the node.
func Among(revoked []string, node string) bool {
	return slices.Contains(revoked, strings.TrimPrefix(PolicyName(node), policyPrefix))
}

// Refusal returns the error of a command that is to log in to a revoked node's machine.
func Refusal() error {
	return exitcode.Errorf(exitcode.Refused, "its node was revoked with hactl cert revoke-node").
		WithHint("take it out of cluster.yaml, and give the new machine another name (docs/workers.md#a-stolen-worker)")
}

// deny creates the policy and its binding, unless they exist.
func deny(ctx context.Context, api *apiclient.Client, node string) error {
	name, all := PolicyName(node), []string{"*"}
	everything := admissionv1.RuleWithOperations{
		Operations: []admissionv1.OperationType{admissionv1.OperationAll},
		Rule:       admissionv1.Rule{APIGroups: all, APIVersions: all, Resources: []string{"*/*"}},
	}
	policy := admissionv1.ValidatingAdmissionPolicy{Name: name, Spec: admissionv1.ValidatingAdmissionPolicySpec{
		FailurePolicy:    new(admissionv1.Fail),
		MatchConstraints: &admissionv1.MatchResources{ResourceRules: []admissionv1.NamedRuleWithOperations{{RuleWithOperations: everything}}},
		MatchConditions:  []admissionv1.MatchCondition{{Name: "node", Expression: fmt.Sprintf("request.userInfo.username == %q", userPrefix+node)}},
		Validations:      []admissionv1.Validation{{Expression: "false", Reason: new(metav1.StatusReasonForbidden), Message: refusal}},
	}}
	binding := admissionv1.ValidatingAdmissionPolicyBinding{ObjectMeta: policy.ObjectMeta, Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
		PolicyName: name, ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
	}}
	for _, o := range []struct {
		resource apiclient.Resource
		object   any
	}{{apiclient.AdmissionPolicies, policy}, {apiclient.PolicyBindings, binding}} {
		err := api.Create(ctx, o.resource, o.object, nil)
		if err != nil && !apiclient.Is(err, http.StatusConflict) {
			return fmt.Errorf("create %s/%s: %w", path.Base(string(o.resource)), name, err)
		}
	}
	return nil
}

// awaitDenial waits until the API server refuses to register the node. It tries that as the node,
// with a dry run.
func awaitDenial(ctx context.Context, server *apiclient.Client, node string) error {
	asNode := server.As(userPrefix+node, "system:nodes")
	plain := corev1.Node{Name: node} // which the policy for nodes' addresses lets pass
	plain.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeHostName, Address: node}}
	for {
		err := asNode.Write(ctx, http.MethodPost, apiclient.Nodes.With("dryRun=All"), plain, nil)
		switch {
		case err == nil || apiclient.Is(err, http.StatusConflict): // admission has let it pass
		case strings.Contains(err.Error(), refusal):
			return nil
		default:
			return err
		}
		if !sleep.For(ctx, checkEvery) {
			return fmt.Errorf("it does not apply the ValidatingAdmissionPolicy %s; is that admission plugin disabled? %w", PolicyName(node), context.Cause(ctx))
		}
	}
}
