package builtin

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	goyaml "go.yaml.in/yaml/v3"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/kubernetes/scheme"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
)

// patch applies p to its target among objects. If that fails, it changes nothing, and also returns
// the field of p that is at fault.
func patch(objects []*unstructured.Unstructured, p config.Patch) (field string, err error) {
	i := indexOf(objects, p.Target)
	if i < 0 {
		var all []string
		for _, o := range objects {
			if o.GetKind() != "CustomResourceDefinition" { // there are dozens
				all = append(all, o.GetKind()+"/"+o.GetName())
			}
		}
		return "target", fmt.Errorf("the add-on has no %q; it has %s", p.Target.Kind+"/"+p.Target.Name, strings.Join(all, ", "))
	}
	o, err := patched(objects[i], p.Patch)
	if err != nil {
		return "patch", err
	}
	objects[i] = o
	return "", nil
}

// patched returns o with a strategic merge patch or a JSON patch applied.
func patched(o *unstructured.Unstructured, text string) (*unstructured.Unstructured, error) {
	if severalDocuments(text) {
		return nil, errors.New("has several YAML documents: make a patch of each")
	}
	change, err := yaml.YAMLToJSONStrict([]byte(text))
	if err != nil {
		return nil, err
	}
	before, err := o.MarshalJSON()
	if err != nil {
		return nil, err
	}
	typed := typeOf(o)
	after, err := applyPatch(before, change, typed)
	if err != nil {
		return nil, err
	}
	var result unstructured.Unstructured
	if err := kjson.UnmarshalCaseSensitivePreserveInts(after, &result.Object); err != nil {
		return nil, err
	}
	if result.GroupVersionKind() != o.GroupVersionKind() || result.GetName() != o.GetName() || result.GetNamespace() != o.GetNamespace() {
		return nil, errors.New("must not delete the object, or change its apiVersion, kind, name or namespace")
	}
	if typed == nil {
		return &result, nil
	}
	unknown, err := kjson.UnmarshalStrict(after, typed)
	if err == nil && len(unknown) > 0 {
		err = unknown[0]
	}
	if err == nil {
		err = checkContainers(&result)
	}
	if err != nil {
		return nil, fmt.Errorf("does not leave a valid %s: %w", o.GetKind(), err)
	}
	return &result, nil
}

// severalDocuments reports whether text has a second YAML document, which would be ignored.
func severalDocuments(text string) bool {
	for documents, n := goyaml.NewDecoder(strings.NewReader(text)), 0; ; {
		var v any
		if documents.Decode(&v) != nil {
			return false
		}
		if v != nil {
			n++
		}
		if n > 1 {
			return true
		}
	}
}

// applyPatch applies a list as a JSON patch, and a mapping as a strategic merge patch for the type
// of typed. Without a type it is a plain merge patch.
func applyPatch(before, change []byte, typed runtime.Object) (after []byte, err error) {
	defer func() { // both libraries panic on some malformed patches
		if r := recover(); r != nil {
			err = fmt.Errorf("is malformed: %v", r)
		}
	}()
	switch {
	case bytes.HasPrefix(change, []byte("[")):
		operations, err := jsonpatch.DecodePatch(change)
		if err != nil {
			return nil, fmt.Errorf("a list must be a JSON patch, such as [{op: replace, path: /spec/replicas, value: 3}]: %w", err)
		}
		for i := range operations {
			if before, err = operations[i : i+1].Apply(before); err != nil {
				return nil, fmt.Errorf("operation %d: %w", i+1, err)
			}
			if len(before) > maxObject { // each copy can double it
				return nil, fmt.Errorf("operation %d: the object is larger than %d KiB", i+1, maxObject>>10)
			}
		}
		return before, nil
	case !bytes.HasPrefix(change, []byte("{")):
		return nil, errors.New("must be a mapping (a strategic merge patch) or a list (a JSON patch)")
	case typed == nil:
		return jsonpatch.MergePatch(before, change)
	}
	return strategicpatch.StrategicMergePatch(before, change, typed)
}

// maxObject is the size in bytes at which the API server refuses a ConfigMap.
const maxObject = 1 << 20

// checkContainers notices a misspelt container name, for which a merge adds a container.
func checkContainers(o *unstructured.Unstructured) error {
	pod, err := podOf(o)
	if err != nil {
		return err
	}
	var complete, empty []string
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		if c.Image == "" {
			empty = append(empty, c.Name)
		} else {
			complete = append(complete, c.Name)
		}
	}
	if len(empty) > 0 {
		return fmt.Errorf("container %q has no image; the other containers are %q", empty[0], complete)
	}
	return nil
}

// typeOf returns an empty Go value for the kind of o, which tells how its lists are merged and which
// fields it has; nil for kinds whose types hactl does not link.
func typeOf(o *unstructured.Unstructured) runtime.Object {
	typed, err := scheme.Scheme.New(o.GroupVersionKind())
	if err != nil {
		return nil
	}
	return typed
}

// keepOwnCertificate keeps the API servers from expecting hactl's certificate if a patch gives metrics-server another one.
func keepOwnCertificate(objects []*unstructured.Unstructured) {
	server := objects[indexOf(objects, config.PatchTarget{Kind: "Deployment", Name: "metrics-server"})]
	pod, _ := podOf(server) // patched has checked it
	for _, c := range pod.Containers {
		if slices.ContainsFunc(slices.Concat(c.Command, c.Args), func(arg string) bool {
			otherDir := strings.HasPrefix(arg, "--cert-dir=") && arg != "--cert-dir=/tmp"
			return otherDir || strings.HasPrefix(arg, "--tls-cert-file")
		}) {
			service := objects[indexOf(objects, config.PatchTarget{Kind: "APIService", Name: "v1beta1.metrics.k8s.io"})]
			unstructured.RemoveNestedField(service.Object, "metadata", "annotations", "hactl.dev/ca-from")
		}
	}
}
