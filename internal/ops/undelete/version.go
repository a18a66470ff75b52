package undelete

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
)

// errNotServed is returned for an object that cannot be created in any version.
var errNotServed = errors.New("is not served, and hactl cannot convert it")

func resourceOf(k stored.Key, version schema.GroupVersion) apiclient.Resource {
	root := "/apis"
	if version.Group == "" {
		root = "/api"
	}
	all := apiclient.Resource(path.Join(root, version.Group, version.Version, k.Resource))
	if k.Namespace != "" {
		return all.In(k.Namespace)
	}
	return all
}

// locate sets where the step's object is created. Its definition must have a step.
func (s *session) locate(ctx context.Context, step *Step, content *unstructured.Unstructured) error {
	k, have := step.old.Key, content.GroupVersionKind().GroupVersion()
	version, err := s.servedVersion(ctx, k, have)
	if err != nil {
		return err
	}
	step.version, step.in = version, resourceOf(k, version)
	if version == have || custom(k) {
		return nil
	}
	// The API server decodes a request first, so it names unknown fields even if the namespace or a webhook is missing.
	o := content.DeepCopy()
	o.SetAPIVersion(version.String())
	renew(k, o, false)
	err = s.api.Do(ctx, http.MethodPost, step.in.With("dryRun=All&fieldValidation=Strict"), o, nil)
	if apiclient.Is(err, http.StatusBadRequest) {
		return fmt.Errorf("it is stored as %s, which %w: %w", have.Version, errNotServed, err)
	}
	return apiclient.Ignore(err, http.StatusNotFound, http.StatusForbidden, http.StatusConflict, http.StatusUnprocessableEntity, http.StatusInternalServerError)
}

// servedVersion returns the version in which an object that is stored in the version have can be created.
func (s *session) servedVersion(ctx context.Context, k stored.Key, have schema.GroupVersion) (_ schema.GroupVersion, err error) {
	var served []string
	switch key, _ := k.Definition(); {
	case have.Group == "":
		return have, nil
	case s.definitions[key] == nil:
		served, err = s.discover(ctx, schema.GroupResource{Group: have.Group, Resource: k.Resource})
	default:
		for _, v := range stored.Items(s.definitions[key].Object, "spec", "versions") {
			name, _ := v["name"].(string)
			if usable := name == have.Version || !convertsByWebhook(s.definitions[key]); usable && v["served"] == true {
				served = append(served, name)
			}
		}
	}
	switch {
	case err != nil, slices.Contains(served, have.Version):
		return have, err
	case len(served) > 0:
		return schema.GroupVersion{Group: have.Group, Version: served[0]}, nil
	}
	return have, fmt.Errorf("it is stored as %s, which %w", have.Version, errNotServed)
}

// convertsByWebhook reports whether the versions of a definition may differ in more than their names.
func convertsByWebhook(definition *unstructured.Unstructured) bool {
	return text(definition, "spec", "conversion", "strategy") == "Webhook"
}

// discover returns the versions in which the cluster serves a resource, the preferred one first.
func (s *session) discover(ctx context.Context, r schema.GroupResource) ([]string, error) {
	served := s.served[r]
	if served != nil {
		return served, nil
	}
	var group metav1.APIGroup
	err := s.api.Do(ctx, http.MethodGet, "/apis/"+r.Group, nil, &group)
	if apiclient.Ignore(err, http.StatusNotFound) != nil {
		return nil, fmt.Errorf("discover the versions of %s: %w", r, err)
	}
	for _, v := range group.Versions {
		var list metav1.APIResourceList
		if err := s.api.Do(ctx, http.MethodGet, "/apis/"+v.GroupVersion, nil, &list); err != nil {
			return nil, fmt.Errorf("discover the resources of %s: %w", v.GroupVersion, err)
		}
		if slices.ContainsFunc(list.APIResources, func(has metav1.APIResource) bool { return has.Name == r.Resource }) {
			served = append(served, v.Version)
		}
	}
	s.served[r] = served
	return served, nil
}
