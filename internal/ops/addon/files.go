package addon

import (
	"context"
	"errors"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// read returns the objects in the options' paths; nil if there are no paths.
func (o Options) read(ctx context.Context) (*manifest.Set, error) {
	if len(o.Paths) == 0 {
		return nil, nil
	}
	// Signals are caught, so they would not end a read from a terminal or a pipe.
	return o.complete(bounded.Call(ctx, func(context.Context) (*manifest.Set, error) { return manifest.Read(o.Paths, o.Stdin) }))
}

// complete gives the objects that were read their namespace, and checks that they can be stored.
func (o Options) complete(set *manifest.Set, err error) (*manifest.Set, error) {
	if faults, ok := errors.AsType[manifest.Faults](err); ok {
		return nil, refuse(faults)
	} else if err != nil {
		return nil, err
	}
	if o.CreateNamespace && !slices.ContainsFunc(set.Objects, func(x manifest.Object) bool { return x.GetKind() == "Namespace" && x.GetName() == o.Namespace }) {
		namespace := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]any{"name": o.Namespace}}}
		set.Objects = append(set.Objects, manifest.Object{Unstructured: namespace, File: "--create-namespace"})
	}
	for _, object := range set.Objects {
		if object.GetNamespace() == "" && o.Namespace != "" && object.GetKind() != "Namespace" {
			object.SetNamespace(o.Namespace) // the applier drops it where the kind has no namespaces
		}
	}
	if faults := set.Dedupe(); len(faults) > 0 {
		return nil, refuse(faults)
	}
	if err := addons.Check(set.Unstructured()); err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return set, nil
}

func refuse(faults manifest.Faults) error {
	for i, f := range faults {
		faults[i].File, faults[i].Message = plain.Line(f.File), plain.Text(f.Message)
	}
	return exitcode.Errorf(exitcode.Usage, "the manifests are refused, and nothing was changed:\n%w", faults)
}
