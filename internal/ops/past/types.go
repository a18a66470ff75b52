package past

import (
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/stored"
)

// resolving returns sel with the cluster's types, which the Archive then learns as it reads. They come from the
// sources, since the definition may be deleted too, and there may be no cluster to ask.
func (a *Archive) resolving(sel stored.Selector) stored.Selector {
	if sel.Type != "" && !sel.BuiltIn() {
		sel.Types = stored.Types{}
	}
	a.types = sel.Types
	return sel
}

// learnTypes reads a database ahead, because a definition's row may come after those of its resources.
func (a *Archive) learnTypes(ctx context.Context, file string) error {
	if a.types == nil {
		return nil
	}
	return eachRow(ctx, file, func(_ int64, kv *mvccpb.KeyValue, _ bool) error {
		a.learnType(kv)
		return nil
	})
}

func (a *Archive) learnType(kv *mvccpb.KeyValue) {
	k, ok := a.parseKey(string(kv.Key))
	if !ok || a.types == nil {
		return
	}
	a.types.Add(k)
	if !k.IsDefinition() {
		return
	}
	value, _ := a.decrypt(string(kv.Key), kv.Value) // without the definition, the plural still works
	if definition, _, err := stored.Decode(value); err == nil {
		a.types.Define(definition)
	}
}

// checkType returns an error if no source that was read has sel's type.
func checkType(sel stored.Selector) error {
	if sel.Known() {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "the type %q is unknown: it is not built in, and nothing that was read defines it", sel.Type).
		WithHint("kubectl api-resources lists today's types, and hactl backup history crd --since all the deleted ones")
}
