package bindings

import (
	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/hactl/hactl/internal/pki"
)

// joining is the group of bootstrap tokens with which nodes join. It is kubeadm's, so that tokens
// of other groups, made for other purposes, cannot request a node's certificate.
const joining = "system:bootstrappers:kubeadm:default-node-token"

type binding = rbacv1.ClusterRoleBinding

func bind(name, role, kind, who string) binding {
	return binding{
		Name:     name,
		RoleRef:  rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects: []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: kind, Name: who}},
	}
}

// wanted are the bindings that every cluster needs, the most important first.
var wanted = []binding{
	bind("kubeadm:cluster-admins", "cluster-admin", "Group", pki.OrgAdmins),
	bind("kubeadm:apiserver-kubelet-client", "system:kubelet-api-admin", "User", pki.KubeletClient),
	// The agent uses the same certificate to read the number of its API server's goroutines.
	bind("hactl:apiserver-metrics", "system:monitoring", "User", pki.KubeletClient),
	// Nodes renew their own certificates.
	bind("kubeadm:node-autoapprove-certificate-rotation", "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient", "Group", "system:nodes"),
	// Machines with a bootstrap token can request their first certificate, and get it.
	bind("kubeadm:kubelet-bootstrap", "system:node-bootstrapper", "Group", joining),
	bind("kubeadm:node-autoapprove-bootstrap", "system:certificates.k8s.io:certificatesigningrequests:nodeclient", "Group", joining),
}

type attributes = authorizationv1.ResourceAttributes

// required are the rights that certificates outside system:masters need in order to be useful.
var required = []authorizationv1.SubjectAccessReviewSpec{
	{User: "kubernetes-admin", Groups: []string{pki.OrgAdmins, "system:authenticated"}, ResourceAttributes: &attributes{Verb: "*", Group: "*", Resource: "*"}},
	{User: pki.KubeletClient, Groups: []string{"system:authenticated"}, ResourceAttributes: &attributes{Verb: "create", Resource: "nodes", Subresource: "proxy"}},
}
