package addon

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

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
	set, err := bounded.Call(ctx, func(context.Context) (*manifest.Set, error) { return manifest.Read(o.Paths, o.Stdin) })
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

// fieldPath finds the fields in the API server's refusals: `spec.replicas: Invalid value` from validation,
// `.spec.replica: field not declared in schema` from server-side apply, and `unknown field "spec.x"`.
var fieldPath = regexp.MustCompile(`(\.?[a-zA-Z][\w.\-/]*(?:\[[^\]]*\][\w.\-/]*)*): ` +
	`(?:Invalid value|Required value|Unsupported value|Duplicate value|Forbidden|Not found|Too long|Too many|field not declared|expected |duplicate entries|element \d)` +
	`|unknown field "([^"]+)"`)

// locate turns the API server's refusal of an object into a fault for each field that it names.
func locate(o manifest.Object, reason string) manifest.Faults {
	matches := fieldPath.FindAllStringSubmatchIndex(reason, -1)
	if matches == nil {
		path := ""
		switch {
		case strings.Contains(reason, "has no kind"):
			path = "kind"
		case reason == fmt.Sprintf("namespaces %q not found", o.GetNamespace()):
			path, reason = "metadata.namespace", reason+": add it to the manifests, or use --namespace with --create-namespace"
		}
		return manifest.Faults{o.Fault(path, reason)}
	}
	var faults manifest.Faults
	for i, m := range matches {
		end := len(reason)
		if i+1 < len(matches) {
			end = matches[i+1][0]
		}
		message := strings.TrimRight(reason[m[0]:end], ", \n")
		if strings.Count(message, "]") > strings.Count(message, "[") { // the end of the server's list
			i := strings.LastIndex(message, "]")
			message = message[:i] + message[i+1:]
		}
		faults = append(faults, o.Fault(reason[max(m[2], m[4]):max(m[3], m[5])], strings.TrimPrefix(message, ".")))
	}
	return faults
}
