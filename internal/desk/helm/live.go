package helm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/addons"
)

// add adds an object of which only the name is known.
func (all objects) add(apiVersion, kind, namespace, name string) {
	o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": apiVersion, "kind": kind}}
	o.SetNamespace(namespace)
	o.SetName(name)
	all[addons.RefOf(o)] = o
}

// names returns the objects as kubectl reads them, with nothing but their names.
func (all objects) names(namespace string) (text []byte) {
	const object = `{"apiVersion": %q, "kind": %q, "metadata": {"namespace": %q, "name": %q}}`
	for _, ref := range all.refs() {
		text = fmt.Appendf(text, object, all[ref].GetAPIVersion(), ref.Kind, cmp.Or(ref.Namespace, namespace), ref.Name)
	}
	return text
}

// write passes whole objects to a command of kubectl.
func (c Client) write(ctx context.Context, id ID, all objects, args ...string) error {
	var text []byte
	for _, ref := range all.refs() {
		object, _ := json.Marshal(all[ref].Object) // it came from JSON
		text = append(text, object...)
	}
	if text == nil {
		return nil
	}
	_, err := c.Kubectl(ctx, text, append(args, "--validate=false", "--filename=-")...)
	if err != nil {
		return fmt.Errorf("write %s for release %s: %w", some(all.refs()), id, err)
	}
	return nil
}

// live returns the cluster's versions of the objects, as far as it has them.
func (c Client) live(ctx context.Context, id ID, all objects) (objects, error) {
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(ref addons.Ref, _ *unstructured.Unstructured) bool { return ref.Name == "" }) // it has generateName
	live, err := c.get(ctx, id, all)
	if err != nil { // kubectl refuses a kind or a version that the cluster lacks
		if all, err = c.served(ctx, all); err == nil {
			live, err = c.get(ctx, id, all)
		}
	}
	found := objects{}
	for ref := range all {
		global := live[addons.Ref{Group: ref.Group, Kind: ref.Kind, Name: ref.Name}] // a chart may give it a namespace all the same
		if o := cmp.Or(global, live[addons.Ref{Group: ref.Group, Kind: ref.Kind, Namespace: cmp.Or(ref.Namespace, id.Namespace), Name: ref.Name}]); o != nil {
			found[ref] = o
		}
	}
	return found, err
}

func (c Client) get(ctx context.Context, id ID, all objects) (objects, error) {
	if len(all) == 0 {
		return nil, nil
	}
	return c.query(ctx, all.names(id.Namespace), "--filename=-", "--ignore-not-found")
}

// query returns what kubectl gets. Each Ref has its object's namespace.
func (c Client) query(ctx context.Context, stdin []byte, args ...string) (objects, error) {
	out, err := c.Kubectl(ctx, stdin, append([]string{"get", "--output=json"}, args...)...)
	if err != nil || len(out) == 0 {
		return nil, err
	}
	var found map[string]any
	if err := json.Unmarshal(out, &found); err != nil {
		return nil, fmt.Errorf("read kubectl's output: %w", err)
	}
	return objectsIn([]map[string]any{found}, "")
}

// served returns the names of those objects whose kinds the cluster has, in the versions that it prefers.
func (c Client) served(ctx context.Context, all objects) (objects, error) {
	out, err := c.Kubectl(ctx, nil, "api-resources", "--no-headers")
	if len(out) == 0 && err != nil { // it also fails if only an aggregated API does not answer
		return nil, err
	}
	versions := map[schema.GroupKind]string{}
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) >= 4 { // it ends with the version, the scope and the kind
			versions[schema.FromAPIVersionAndKind(f[len(f)-3], f[len(f)-1]).GroupKind()] = f[len(f)-3]
		}
	}
	served := objects{}
	for ref := range all {
		if version := versions[schema.GroupKind{Group: ref.Group, Kind: ref.Kind}]; version != "" {
			served.add(version, ref.Kind, ref.Namespace, ref.Name)
		}
	}
	return served, nil
}

// claimOwners returns a claim for each object with which the garbage collector would delete a claim. A pod's claims do
// not count: they are its ephemeral volumes.
func (c Client) claimOwners(ctx context.Context, id ID) (map[types.UID]string, error) {
	claims := map[types.UID]string{}
	owned, err := c.query(ctx, nil, "persistentvolumeclaims", "--all-namespaces")
	for err == nil && len(owned) > 0 {
		owners := objects{}
		for _, ref := range owned.refs() {
			for _, owner := range owned[ref].GetOwnerReferences() {
				if owner.Kind != "Pod" && claims[owner.UID] == "" {
					claims[owner.UID] = cmp.Or(claims[owned[ref].GetUID()], ref.String())
					owners.add(owner.APIVersion, owner.Kind, ref.Namespace, owner.Name)
				}
			}
		}
		owned, err = c.live(ctx, id, owners)
	}
	return claims, err
}
