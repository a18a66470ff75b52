package kube

import (
	"context"
	"net/http"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// BrokenWebhook returns the webhook that does not answer for one of the kinds of objects that a
// control plane writes while it starts, or nil. It finds out by dry runs.
//
// An API server that cannot bring its built-in objects up to date, as it must after an upgrade,
// never becomes ready, and exits. So does a controller manager without its service accounts.
func BrokenWebhook(ctx context.Context, api *apiclient.Client) *apiclient.Obstacle {
	// Kinds without a roleRef ignore it.
	o := rbacv1.RoleBinding{Name: "hactl-dry-run",
		RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "none"}}
	for _, r := range []apiclient.Resource{
		apiclient.ClusterRoles, apiclient.ClusterRoleBindings, apiclient.Roles.System(), apiclient.RoleBindings.System(),
		apiclient.ConfigMaps.System(), apiclient.ServiceAccounts.System(),
	} {
		// A denial is about our object, and says nothing about those of Kubernetes.
		if obstacle := apiclient.ObstacleOf(api.Write(ctx, http.MethodPost, r.With("dryRun=All"), o, nil)); obstacle != nil && obstacle.Broken {
			return obstacle
		}
	}
	return nil
}
