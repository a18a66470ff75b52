package applier

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	schemaerrors "k8s.io/kube-openapi/pkg/validation/errors"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"

	"github.com/hactl/hactl/internal/kube/stored"
)

// validateAgainst returns the faults of a custom resource, in the server's words, for a CRD that the server
// does not have yet. It must not refuse what the server would accept, so in an object that exists it only
// looks for unknown fields: others may have set required ones, and a value that stays need not be valid.
// It skips CEL rules and the keys of lists, which would take the API server's own code.
func validateAgainst(crd *unstructured.Unstructured, it *item) error {
	schema, served := schemaOf(crd, it.want.GroupVersionKind().Version)
	if !served {
		return fmt.Errorf("the CRD %s has no kind %s in %s", crd.GetName(), it.Kind, it.want.GetAPIVersion())
	}
	o := it.want.DeepCopy()
	open, _, _ := unstructured.NestedBool(crd.Object, "spec", "preserveUnknownFields")
	faults := conform(o.Object, &schema, "", open)
	if it.live == nil {
		for _, err := range validation.ValidateObjectMetaAccessor(o, it.Namespace != "", validation.NameIsDNSSubdomain, field.NewPath("metadata")) {
			faults = append(faults, err.Error())
		}
		for _, err := range validate.NewSchemaValidator(&schema, nil, "", strfmt.Default).Validate(o.Object).Errors {
			faults = append(faults, inServersWords(err))
		}
	}
	if len(faults) == 0 {
		return nil
	}
	slices.Sort(faults)
	return errors.New(strings.Join(faults, ", "))
}

// schemaOf returns the schema of one version of a CRD. One that cannot be read accepts everything.
func schemaOf(crd *unstructured.Unstructured, version string) (_ spec.Schema, served bool) {
	for _, v := range stored.Items(crd.Object, "spec", "versions") {
		if v["name"] == version && v["served"] == true {
			var schema spec.Schema
			raw, _, _ := unstructured.NestedFieldNoCopy(v, "schema", "openAPIV3Schema")
			if text, err := json.Marshal(raw); err != nil || json.Unmarshal(text, &schema) != nil {
				return spec.Schema{}, true
			}
			simplify(&schema)
			return schema, true
		}
	}
	return spec.Schema{}, false
}

// simplify removes the formats that the server ignores or that are not for strings, and references, which
// it refuses and at which the validator panics.
func simplify(s *spec.Schema) {
	if s == nil {
		return
	}
	s.Ref, s.PatternProperties, s.AdditionalItems, s.Dependencies = spec.Ref{}, nil, nil, nil
	notString := len(s.Type) > 0 && !s.Type.Contains("string")
	if notString || !strfmt.Default.ContainsName(s.Format) || strings.HasPrefix(s.Format, "k8s") {
		s.Format = ""
	}
	for name, below := range s.Properties {
		simplify(&below)
		s.Properties[name] = below
	}
	for _, list := range [][]spec.Schema{s.AllOf, s.AnyOf, s.OneOf} {
		for i := range list {
			simplify(&list[i])
		}
	}
	simplify(s.Not)
	if s.Items != nil {
		s.Items.Schemas = nil
		simplify(s.Items.Schema)
	}
	if s.AdditionalProperties != nil {
		simplify(s.AdditionalProperties.Schema)
	}
}

// conform sets a value's defaults, as the server does before it validates, and drops other nulls, as the
// applier does. It returns a fault for each unknown field, unless a schema on the way is open to them.
func conform(value any, s *spec.Schema, path string, open bool) (faults []string) {
	if s == nil {
		return nil
	}
	open = open || s.Extensions["x-kubernetes-preserve-unknown-fields"] == true
	if list, is := value.([]any); is && s.Items != nil {
		for i := range list {
			list[i] = orDefault(list[i], s.Items.Schema)
			faults = append(faults, conform(list[i], s.Items.Schema, fmt.Sprintf("%s[%d]", path, i), open)...)
		}
	}
	fields, is := value.(map[string]any)
	if !is {
		return faults
	}
	for name, below := range s.Properties {
		if _, has := fields[name]; !has && below.Default != nil {
			fields[name] = runtime.DeepCopyJSONValue(below.Default)
		}
	}
	resource := path == "" || s.Extensions["x-kubernetes-embedded-resource"] == true
	for name := range fields {
		var below *spec.Schema
		switch property, declared := s.Properties[name]; {
		case resource && slices.Contains([]string{"apiVersion", "kind", "metadata"}, name):
		case declared:
			below = &property
		case s.AdditionalProperties != nil:
			below = s.AdditionalProperties.Schema
		case !open && len(s.Properties) > 0:
			faults = append(faults, path+"."+name+": field not declared in schema")
		}
		fields[name] = orDefault(fields[name], below)
		if nullable := below != nil && below.Nullable; fields[name] == nil && !nullable {
			delete(fields, name)
		}
		faults = append(faults, conform(fields[name], below, path+"."+name, open)...)
	}
	return faults
}

func orDefault(value any, s *spec.Schema) any {
	if value == nil && s != nil && !s.Nullable {
		return runtime.DeepCopyJSONValue(s.Default)
	}
	return value
}

// inServersWords begins a fault with its field, by which its line is found.
func inServersWords(err error) string {
	v, is := errors.AsType[*schemaerrors.Validation](err)
	if !is {
		return err.Error()
	}
	name := cmp.Or(strings.TrimPrefix(v.Name, "."), "kind")
	if v.Code() == schemaerrors.RequiredFailCode {
		return name + ": Required value"
	}
	return name + ": Invalid value: " + strings.TrimPrefix(v.Error(), v.Name+" in body ")
}
