package bindings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// ErrNoRight is returned, wrapped, if the bindings exist but the API server does not grant their
// subjects the rights: roles are missing, or RBAC is not what decides.
var ErrNoRight = errors.New("the bindings have no effect")

// propagationTimeout is how long an API server may take to learn of a new binding, and checkEvery is the pause
// between two checks.
const (
	propagationTimeout = 10 * time.Second
	checkEvery         = 100 * time.Millisecond
)

const resource = apiclient.ClusterRoleBindings

// Ensure creates or repairs the bindings, and describes the changes. If it returns no error, all
// bindings exist, and the API server that was asked applies them. kubeconfig is the path of
// super-admin.conf, whose user needs no binding. Several masters can call it at the same time.
//
// It returns a *apiclient.Obstacle, wrapped, if the cluster's contents prevent a binding or the
// question whether it counts.
func Ensure(ctx context.Context, kubeconfig string) (changes []string, err error) {
	api, err := kube.API(kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("bindings: %w", err)
	}
	defer api.Close()
	if changes, err = ensureAll(ctx, api); err != nil {
		if o := apiclient.ObstacleOf(err); o != nil {
			o.Kubeconfig = kubeconfig // admin.conf may have no rights yet
		}
		return changes, err
	}
	asked, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	for {
		err := confirm(ctx, api)
		if !errors.Is(err, ErrNoRight) || len(changes) == 0 {
			return changes, err
		}
		if !sleep.For(asked, checkEvery) {
			return changes, err
		}
	}
}

// ensureAll goes on after a binding that a policy denies, and returns the first error.
func ensureAll(ctx context.Context, api *apiclient.Client) (changes []string, first error) {
	for _, want := range wanted {
		change, err := ensure(ctx, api, want)
		if err != nil {
			first = cmp.Or(first, fmt.Errorf("binding %s: %w", want.Name, err))
			if o := apiclient.ObstacleOf(err); o == nil || o.Broken {
				break
			}
		} else if change != "" {
			changes = append(changes, want.Name+": "+change)
		}
	}
	return changes, first
}

// ensure returns what it changed; "": nothing.
func ensure(ctx context.Context, api *apiclient.Client, want binding) (string, error) {
	have := &binding{}
	switch err := api.Get(ctx, resource, want.Name, have); {
	case apiclient.Is(err, http.StatusNotFound):
		have = nil
	case err != nil:
		return "", err
	}
	do, subjects := reconcile(have, want)
	want.Subjects = subjects
	switch do {
	case keep:
		return "", nil
	case add:
		// Change only the subjects, and only if nobody else has changed the binding.
		patch := map[string]any{"metadata": metav1.ObjectMeta{Name: want.Name, ResourceVersion: have.ResourceVersion}, "subjects": subjects}
		return "subjects added", api.Patch(ctx, resource, want.Name, patch)
	case replace:
		if err := api.DeleteIf(ctx, resource, want.Name, metav1.Preconditions{ResourceVersion: &have.ResourceVersion}); err != nil {
			return "", err
		}
		return "bound to " + want.RoleRef.Name + " again", api.Create(ctx, resource, want, nil)
	default:
		err := api.Create(ctx, resource, want, nil)
		if apiclient.Is(err, http.StatusConflict) {
			return "", nil // another master was faster
		}
		return "made", err
	}
}

// confirm asks the API server whether the subjects have their rights.
func confirm(ctx context.Context, api *apiclient.Client) error {
	for _, who := range required {
		r := authorizationv1.SubjectAccessReview{Spec: *who.DeepCopy()}
		if err := api.Create(ctx, apiclient.SubjectAccessReviews, r, &r); err != nil {
			return fmt.Errorf("ask for the rights of %s: %w", who.User, err)
		}
		if !r.Status.Allowed {
			return fmt.Errorf("%w: %s has no right to %s %s (%s); Kubernetes' own roles come back when an API server starts",
				ErrNoRight, who.User, who.ResourceAttributes.Verb, who.ResourceAttributes.Resource, r.Status.Reason)
		}
	}
	return nil
}
