package stored

import (
	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// removedKinds are in backups of Kubernetes 1.36, but not among the types of 1.37. Their fields can no longer change.
var removedKinds = map[runtime.TypeMeta]layout{
	{APIVersion: "scheduling.k8s.io/v1alpha2", Kind: "Workload"}: {
		1: one("metadata", linked[metav1.ObjectMeta]),
		2: object("spec", layout{
			1: object("controllerRef", layout{1: text("apiGroup"), 2: text("kind"), 3: text("name")}),
			2: many("podGroupTemplates", podGroup(text("name")).read),
		}),
	},
	{APIVersion: "scheduling.k8s.io/v1alpha2", Kind: "PodGroup"}: {
		1: one("metadata", linked[metav1.ObjectMeta]),
		2: object("spec", podGroup(object("podGroupTemplateRef", layout{
			1: object("workload", layout{1: text("workloadName"), 2: text("podGroupTemplateName")}),
		}))),
		3: object("status", layout{
			1: many("conditions", linked[metav1.Condition]),
			2: many("resourceClaimStatuses", layout{1: text("name"), 2: text("resourceClaimName")}.read),
		}),
	},
}

// podGroup returns the layout of a pod group's spec or template, which only differ in their first field.
func podGroup(first field) layout {
	return layout{
		1: first,
		2: object("schedulingPolicy", layout{1: object("basic", layout{}), 2: object("gang", layout{1: integer("minCount")})}),
		3: object("schedulingConstraints", layout{1: many("topology", layout{1: text("key")}.read)}),
		4: many("resourceClaims", layout{1: text("name"), 2: text("resourceClaimName"), 3: text("resourceClaimTemplateName")}.read),
		5: text("disruptionMode"),
		6: text("priorityClassName"),
		7: integer("priority"),
	}
}

// layout has the fields of a protobuf message, by number.
type layout map[protowire.Number]field

// field says how a field is encoded, and stores its content in an object, under its name in JSON.
type field struct {
	wire  protowire.Type
	store func(into map[string]any, content []byte) error
}

// reader returns a protobuf message as JSON has it.
type reader func(message []byte) (map[string]any, error)

func (l layout) read(message []byte) (map[string]any, error) {
	all := map[string]any{}
	for len(message) > 0 {
		number, wire, size := protowire.ConsumeField(message)
		f, known := l[number]
		if size < 0 || !known || wire != f.wire {
			return nil, errMalformed
		}
		_, _, tag := protowire.ConsumeTag(message)
		content := message[tag:size]
		if wire == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		}
		if f.store(all, content) != nil {
			return nil, errMalformed
		}
		message = message[size:]
	}
	return all, nil
}

// linked is the reader for a type that hactl links.
func linked[T any, P interface {
	*T
	Unmarshal([]byte) error
}](message []byte) (map[string]any, error) {
	typed := P(new(T))
	if err := typed.Unmarshal(message); err != nil {
		return nil, err
	}
	return runtime.DefaultUnstructuredConverter.ToUnstructured(typed)
}

// text leaves out an empty string, which Kubernetes stores for one that is not set.
func text(name string) field {
	return field{protowire.BytesType, func(into map[string]any, content []byte) error {
		if len(content) > 0 {
			into[name] = string(content)
		}
		return nil
	}}
}

func integer(name string) field {
	return field{protowire.VarintType, func(into map[string]any, content []byte) error {
		n, _ := protowire.ConsumeVarint(content)
		into[name] = int64(n) // a negative int32 is stored with 64 bits
		return nil
	}}
}

func object(name string, l layout) field { return one(name, l.read) }

func one(name string, read reader) field {
	return field{protowire.BytesType, func(into map[string]any, content []byte) (err error) {
		into[name], err = read(content)
		return err
	}}
}

func many(name string, read reader) field {
	return field{protowire.BytesType, func(into map[string]any, content []byte) error {
		item, err := read(content)
		list, _ := into[name].([]any)
		into[name] = append(list, item)
		return err
	}}
}
