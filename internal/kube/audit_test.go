package kube

import (
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/test/must"
)

// policy is the part of audit.k8s.io's Policy that hactl uses.
type policy struct {
	APIVersion string
	Kind       string
	OmitStages []string
	Rules      []policyRule
}

type policyRule struct {
	Level                    string
	Verbs, Users, UserGroups []string
	NonResourceURLs          []string
	Resources                []struct {
		Group     string
		Resources []string
	}
}

// request is a request as the policy sees it. resource is "secrets", or "deployments.apps" with
// its group.
type request struct{ user, group, verb, resource string }

// takes reports whether the rule matches, like kube-apiserver's policy checker.
func (r policyRule) takes(q request) bool {
	if len(r.NonResourceURLs) > 0 {
		return false
	}
	in := func(list []string, s string) bool { return len(list) == 0 || slices.Contains(list, s) }
	resource, group, _ := strings.Cut(q.resource, ".")
	of := len(r.Resources) == 0
	for _, g := range r.Resources {
		of = of || g.Group == group && in(g.Resources, resource)
	}
	return of && in(r.Users, q.user) && in(r.UserGroups, q.group) && in(r.Verbs, q.verb)
}

// level returns the level of the first matching rule.
func (p policy) level(q request) string {
	for _, r := range p.Rules {
		if r.takes(q) {
			return r.Level
		}
	}
	return "None"
}

func readPolicy(t *testing.T) policy {
	t.Helper()
	var p policy
	must.Do(t, yaml.UnmarshalStrict(auditPolicy, &p))
	if p.APIVersion != "audit.k8s.io/v1" || p.Kind != "Policy" {
		t.Errorf("%s %s", p.APIVersion, p.Kind)
	}
	return p
}

// Every access to a Secret is logged, but never its content. This includes the control plane's
// own programs, because their credentials can be copied.
func TestAuditSeesEverybodyAtTheSecrets(t *testing.T) {
	p := readPolicy(t)
	for _, who := range []request{
		{user: "ada"},
		{user: "kubernetes-admin", group: "system:masters"},
		{user: "system:kube-controller-manager"},
		{user: "system:kube-scheduler"},
		{user: "system:apiserver", group: "system:masters"},
		{user: "system:node:n1", group: "system:nodes"},
		{user: "system:serviceaccount:kube-system:generic-garbage-collector", group: "system:serviceaccounts"},
	} {
		for _, verb := range []string{"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"} {
			for _, resource := range []string{"secrets", "configmaps", "serviceaccounts/token", "tokenreviews.authentication.k8s.io"} {
				who.verb, who.resource = verb, resource
				if got := p.level(who); got != "Metadata" {
					t.Errorf("%+v: level %s", who, got)
				}
			}
		}
	}
}

func TestAuditLevels(t *testing.T) {
	p := readPolicy(t)
	for _, c := range []struct {
		request
		want string
	}{
		{request{"system:kube-controller-manager", "", "list", "pods"}, "Metadata"},
		{request{"system:kube-scheduler", "", "get", "deployments.apps"}, "Metadata"},
		{request{"system:apiserver", "system:masters", "watch", "pods"}, "None"},
		{request{"system:apiserver", "system:masters", "create", "pods"}, "Metadata"},
		{request{"system:apiserver", "", "list", "pods"}, "Metadata"}, // somebody with a certificate for that name
		{request{"system:node:n1", "system:nodes", "update", "leases.coordination.k8s.io"}, "None"},
		{request{"system:node:n1", "system:nodes", "patch", "nodes/status"}, "None"},
		{request{"system:node:n1", "system:nodes", "get", "pods"}, "Metadata"},
		{request{"ada", "", "create", "events"}, "None"},
		{request{"ada", "", "create", "clusterrolebindings.rbac.authorization.k8s.io"}, "Request"},
		{request{"ada", "", "create", "pods/exec"}, "Request"},
		{request{"ada", "", "delete", "widgets.example.com"}, "Metadata"},
	} {
		if got := p.level(c.request); got != c.want {
			t.Errorf("%+v: level %s, want %s", c.request, got, c.want)
		}
	}
}
