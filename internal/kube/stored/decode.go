package stored

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	cbor "k8s.io/apimachinery/pkg/runtime/serializer/cbor/direct"
	kjson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/kubernetes/scheme"
)

// How values begin, unless they are JSON.
const (
	protobufMagic = "k8s\x00"
	cborMagic     = "\xd9\xd9\xf7"
)

// errMalformed is returned instead of a decoder's error, which may quote a Secret.
var errMalformed = errors.New("it is not a Kubernetes object")

// Metadata returns the kind and the metadata of a value. It is quicker than Decode, and knows all kinds.
func Metadata(value []byte) (*metav1.PartialObjectMetadata, error) {
	var o metav1.PartialObjectMetadata
	var err error
	switch {
	case bytes.HasPrefix(value, []byte(protobufMagic)):
		var envelope runtime.Unknown
		if err = envelope.Unmarshal(value[len(protobufMagic):]); err == nil {
			err = o.Unmarshal(envelope.Raw) // every kind has its metadata in field 1
		}
		o.APIVersion, o.Kind = envelope.APIVersion, envelope.Kind
	case bytes.HasPrefix(value, []byte(cborMagic)):
		var content map[string]any
		if err = cbor.Unmarshal(value, &content); err == nil {
			err = runtime.DefaultUnstructuredConverter.FromUnstructured(content, &o)
		}
	default:
		err = json.Unmarshal(value, &o)
	}
	if err != nil || o.Kind == "" {
		return nil, errMalformed
	}
	return &o, nil
}

// CustomController returns an object's controller if that is a custom resource. No built-in controller's group has a dot.
func CustomController(o metav1.Object) *metav1.OwnerReference {
	if c := metav1.GetControllerOfNoCopy(o); c != nil && strings.Contains(c.APIVersion, ".") {
		return c
	}
	return nil
}

// Leader reports whether o is a leader record in the annotations of Endpoints or a ConfigMap, as Patroni keeps
// one, and returns the pod that leads; empty: none.
func Leader(o *metav1.PartialObjectMetadata) (pod string, is bool) {
	return o.Annotations["leader"], o.Annotations["renewTime"] != "" && slices.Contains([]string{"Endpoints", "ConfigMap"}, o.Kind)
}

// Decode returns the object in a value. complete is false if it had fields, outside its status, that this
// program does not know.
func Decode(value []byte) (o *unstructured.Unstructured, complete bool, err error) {
	o = &unstructured.Unstructured{}
	switch {
	case bytes.HasPrefix(value, []byte(protobufMagic)):
		return decodeProtobuf(value[len(protobufMagic):])
	case bytes.HasPrefix(value, []byte(cborMagic)):
		err = cbor.Unmarshal(value, &o.Object)
	default:
		err = kjson.Unmarshal(value, &o.Object)
	}
	if err != nil || o.GetKind() == "" {
		return nil, false, errMalformed
	}
	if o.GetAPIVersion() == extensionsGroup+"/v1beta1" {
		definitionToV1(o)
	}
	return o, true, nil
}

func decodeProtobuf(data []byte) (*unstructured.Unstructured, bool, error) {
	var envelope runtime.Unknown
	if envelope.Unmarshal(data) != nil {
		return nil, false, errMalformed
	}
	if removed, ok := removedKinds[envelope.TypeMeta]; ok {
		content, err := removed.read(envelope.Raw)
		if err != nil {
			return nil, false, err
		}
		content["apiVersion"], content["kind"] = envelope.APIVersion, envelope.Kind
		return &unstructured.Unstructured{Object: content}, true, nil
	}
	empty, _ := scheme.Scheme.New(envelope.GroupVersionKind())
	typed, known := empty.(interface {
		Unmarshal([]byte) error
		Marshal() ([]byte, error)
	})
	if !known {
		return nil, false, fmt.Errorf("this hactl does not know the kind %.100q of %.100q", envelope.Kind, envelope.APIVersion)
	}
	if typed.Unmarshal(envelope.Raw) != nil {
		return nil, false, errMalformed
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(typed)
	understood, merr := typed.Marshal()
	if err != nil || merr != nil {
		return nil, false, errMalformed
	}
	o := &unstructured.Unstructured{Object: content}
	o.SetGroupVersionKind(envelope.GroupVersionKind())
	all := fieldsOf(envelope.Raw)
	if _, has := content["status"]; has {
		const status = 3
		delete(all, status)
	}
	return o, all.within(fieldsOf(understood)), nil
}

// fields are the contents of a protobuf message, by field number. A zero has no content.
type fields map[protowire.Number][][]byte

func fieldsOf(message []byte) fields {
	all := fields{}
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		_, _, tag := protowire.ConsumeTag(message)
		content := bytes.TrimLeft(message[tag:size], "\x00")
		if kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(message[tag:])
		}
		all[number], message = append(all[number], content), message[size:]
	}
	return all
}

// within reports whether other has all of f that is not empty. Each release writes the empty fields that it
// knows, so the bytes differ even if nothing is missing.
func (f fields) within(other fields) bool {
	for number, contents := range f {
		for i, content := range contents {
			if i >= len(other[number]) {
				if len(content) > 0 {
					return false
				}
			} else if !bytes.Equal(content, other[number][i]) && !fieldsOf(content).within(fieldsOf(other[number][i])) {
				return false
			}
		}
	}
	return true
}

// definitionToV1 converts a CustomResourceDefinition, which is stored in a version that is no longer served.
// That version has once what all versions of the resource share.
func definitionToV1(o *unstructured.Unstructured) {
	o.SetAPIVersion(extensionsGroup + "/v1")
	spec, _ := o.Object["spec"].(map[string]any)
	shared := map[string]string{"validation": "schema", "subresources": "subresources",
		"additionalPrinterColumns": "additionalPrinterColumns", "selectableFields": "selectableFields"}
	for _, version := range Items(spec, "versions") {
		for from, to := range shared {
			if spec[from] != nil {
				version[to] = spec[from]
			}
		}
		for _, column := range Items(version, "additionalPrinterColumns") {
			move(column, "JSONPath", column, "jsonPath")
		}
	}
	for from := range shared {
		delete(spec, from)
	}
	delete(spec, "version")
	if spec["preserveUnknownFields"] == false {
		delete(spec, "preserveUnknownFields")
	}
	if conversion, _ := spec["conversion"].(map[string]any); conversion["strategy"] == "Webhook" {
		webhook := map[string]any{}
		move(conversion, "webhookClientConfig", webhook, "clientConfig")
		move(conversion, "conversionReviewVersions", webhook, "conversionReviewVersions")
		conversion["webhook"] = webhook
	}
}

func move(from map[string]any, name string, to map[string]any, newName string) {
	if value, ok := from[name]; ok {
		delete(from, name)
		to[newName] = value
	}
}

// Items returns the objects in the list at a path. They are not copies.
func Items(object map[string]any, path ...string) (items []map[string]any) {
	field, _, _ := unstructured.NestedFieldNoCopy(object, path...)
	list, _ := field.([]any)
	for _, item := range list {
		if m, ok := item.(map[string]any); ok {
			items = append(items, m)
		}
	}
	return items
}
