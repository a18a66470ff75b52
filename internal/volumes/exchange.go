package volumes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// A node's objects in kube-system have this label, and the node's name after this prefix.
const (
	label, prefix      = "hactl.dev/volumes", "hactl-volumes-"
	specKey, reportKey = "spec.json", "report.json"
)

type object struct {
	in   apiclient.Resource
	body any
}

func may(name, resource string, verbs ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{APIGroups: []string{""}, Resources: []string{resource}, ResourceNames: []string{name}, Verbs: verbs}
}

func subjects(nodes ...string) (all []rbacv1.Subject) {
	for _, node := range nodes {
		all = append(all, rbacv1.Subject{Kind: "User", Name: "system:node:" + node})
	}
	return all
}

func create(ctx context.Context, api *apiclient.Client, all []object) error {
	for _, o := range all {
		if err := api.Create(ctx, o.in.System(), o.body, nil); apiclient.Ignore(err, http.StatusConflict) != nil {
			return err
		}
	}
	return nil
}

func remove(ctx context.Context, api *apiclient.Client, name string, all []object) error {
	for _, o := range all {
		if err := api.Delete(ctx, o.in.System(), name); apiclient.Ignore(err, http.StatusNotFound) != nil {
			return fmt.Errorf("delete %s: %w", o.in.System().Named(name), err)
		}
	}
	return nil
}

// objectsOf returns a node's objects. The Secret is created and deleted last, so that an interrupted change is repeated.
func objectsOf(node string, data map[string][]byte) []object {
	meta := metav1.ObjectMeta{Name: prefix + node, Labels: map[string]string{label: ""}}
	rules := []rbacv1.PolicyRule{may(meta.Name, "secrets", "get"), may(meta.Name, "configmaps", "get", "patch")}
	return []object{
		{apiclient.ConfigMaps, corev1.ConfigMap{ObjectMeta: meta}},
		{apiclient.Roles, rbacv1.Role{ObjectMeta: meta, Rules: rules}},
		{apiclient.RoleBindings, rbacv1.RoleBinding{ObjectMeta: meta, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: meta.Name}, Subjects: subjects(node)}},
		{apiclient.Secrets, corev1.Secret{ObjectMeta: meta, Data: data}},
	}
}

// Publish gives a node its Spec, and a place for its Report.
func Publish(ctx context.Context, api *apiclient.Client, node string, s Spec) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	data := map[string][]byte{specKey: text}
	if err := create(ctx, api, objectsOf(node, data)); err != nil {
		return fmt.Errorf("tell node %s of its volumes: %w", node, err)
	}
	return api.Patch(ctx, apiclient.Secrets.System(), prefix+node, map[string]any{"data": data})
}

// Withdraw deletes what Publish has created.
func Withdraw(ctx context.Context, api *apiclient.Client, node string) error {
	return remove(ctx, api, prefix+node, objectsOf(node, nil))
}

// Specs returns the published ones by node.
func Specs(ctx context.Context, api *apiclient.Client) (map[string]Spec, error) {
	all, err := apiclient.List[corev1.Secret](ctx, api, apiclient.Secrets.System(), url.Values{"labelSelector": {label}})
	specs := map[string]Spec{}
	for _, s := range all {
		specs[strings.TrimPrefix(s.Name, prefix)] = decode[Spec](s.Data[specKey])
	}
	return specs, err
}

// Reports returns the last one of each node, also if the node is gone.
func Reports(ctx context.Context, api *apiclient.Client) (map[string]Report, error) {
	all, err := apiclient.List[corev1.ConfigMap](ctx, api, apiclient.ConfigMaps.System(), url.Values{"labelSelector": {label}})
	reports := map[string]Report{}
	for _, m := range slices.DeleteFunc(all, func(m corev1.ConfigMap) bool { return !strings.HasPrefix(m.Name, prefix) }) {
		reports[strings.TrimPrefix(m.Name, prefix)] = decode[Report]([]byte(m.Data[reportKey]))
	}
	return reports, err
}

// decode takes a damaged message for an empty one, which its author then replaces.
func decode[T any](text []byte) (message T) {
	if json.Unmarshal(text, &message) != nil {
		return *new(T)
	}
	return message
}

// Fetch returns a node's Spec and its last Report. Both are empty if the node has no volumes.
func Fetch(ctx context.Context, api *apiclient.Client, node string) (Spec, Report, error) {
	var s corev1.Secret
	var m corev1.ConfigMap
	err := api.Get(ctx, apiclient.Secrets.System(), prefix+node, &s)
	if err == nil {
		err = api.Get(ctx, apiclient.ConfigMaps.System(), prefix+node, &m)
	}
	return decode[Spec](s.Data[specKey]), decode[Report]([]byte(m.Data[reportKey])), apiclient.Ignore(err, http.StatusNotFound, http.StatusForbidden)
}

// Send replaces a node's Report.
func Send(ctx context.Context, api *apiclient.Client, node string, r Report) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return api.Patch(ctx, apiclient.ConfigMaps.System(), prefix+node, map[string]any{"data": map[string]string{reportKey: string(text)}})
}
