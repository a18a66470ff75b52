package applier

import (
	"context"
	"regexp"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// updateManager owns what update changes, until the next apply hands it to fieldManager.
const updateManager = fieldManager + "-update"

// unions matches the parts of built-in kinds whose fields or entries exclude each other. A server-side apply
// removes only what it has set itself, so it is refused there if a default or somebody else's choice is in the way.
var unions = regexp.MustCompile(`^/spec/(.+/)?(strategy|updateStrategy|ports|` +
	`(liveness|readiness|startup)Probe|postStart|preStop|seccompProfile|(volumes|env)/\d+)$`)

// update makes in place, as kubectl does, a change that the server has refused as a server-side apply. The server
// merges all but the unions, and the result is written in one request with the manifest's unions. It returns the
// object, or the refusal if unions cannot be its cause.
func (p *pass) update(ctx context.Context, it *item, refusal error, opts ...client.UpdateOption) (*unstructured.Unstructured, error) {
	if it.live == nil || stageOf(it.Ref) != resources || !apierrors.IsInvalid(refusal) {
		return nil, refusal
	}
	body := p.body(it)
	o, found := withUnionsOf(body, it.live)
	if !found {
		return nil, refusal
	}
	patch, err := o.MarshalJSON()
	if err == nil {
		err = p.kube.Patch(ctx, o, client.RawPatch(types.ApplyPatchType, patch), client.DryRunAll, client.ForceOwnership, client.FieldOwner(fieldManager))
	}
	if apierrors.IsInvalid(err) {
		return nil, refusal
	} else if err != nil {
		return nil, err
	}
	o, _ = withUnionsOf(o, body)
	if err := p.kube.Update(ctx, o, append(opts, client.FieldOwner(updateManager))...); err != nil {
		return nil, err
	}
	return o, nil
}

func withUnionsOf(o, other *unstructured.Unstructured) (_ *unstructured.Unstructured, found bool) {
	o = edit(o, other, func(f pair) (any, bool) {
		union := f.live != nil && unions.MatchString(f.pointer)
		found = found || union
		return f.live, union
	})
	return o, found
}

// Patch repeats a refused apply without the manifest's nulls, which templates leave for empty values. The server
// drops them from a custom resource that kubectl sends, and refuses them in a server-side apply.
func (c alreadyRead) Patch(ctx context.Context, into client.Object, patch client.Patch, opts ...client.PatchOption) error {
	err := c.Client.Patch(ctx, into, patch, opts...)
	o, ok := into.(*unstructured.Unstructured)
	if !ok || patch.Type() != types.ApplyPatchType || !apierrors.IsInvalid(err) || !dropNulls(o.Object) {
		return err
	}
	return c.Client.Patch(ctx, o, patch, opts...)
}

// dropNulls removes the fields that are null, and reports whether there were any.
func dropNulls(value any) (found bool) {
	fields, _ := value.(map[string]any)
	for key, below := range fields {
		if below == nil {
			delete(fields, key)
		}
		found = dropNulls(below) || below == nil || found
	}
	list, _ := value.([]any)
	for _, below := range list {
		found = dropNulls(below) || found
	}
	return found
}
