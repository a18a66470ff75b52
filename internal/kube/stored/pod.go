package stored

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Pod returns the pod in a value; false: it is something else, is encrypted, or is not protobuf.
func Pod(value []byte) (*corev1.Pod, bool) {
	var envelope runtime.Unknown
	var p corev1.Pod
	data, ok := bytes.CutPrefix(value, []byte(protobufMagic))
	return &p, ok && envelope.Unmarshal(data) == nil && envelope.Kind == "Pod" && p.Unmarshal(envelope.Raw) == nil
}

// Claims returns the names of the claims that a pod mounts, except ephemeral ones.
func Claims(p *corev1.Pod) (names []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			names = append(names, v.PersistentVolumeClaim.ClaimName)
		}
	}
	return names
}

// WithRuntimeClass returns a value that Pod accepts with another runtimeClassName; empty: without. Unlike decoding and
// encoding, it keeps the fields of later releases.
func WithRuntimeClass(value []byte, class string) []byte {
	const raw, spec, runtimeClassName = 2, 2, 29
	return append([]byte(protobufMagic), withField(value[len(protobufMagic):], []byte(class), raw, spec, runtimeClassName)...)
}

// withField returns a well-formed message with the field at a path of numbers replaced by content, or removed if that is empty.
func withField(message, content []byte, path ...protowire.Number) []byte {
	var before, old, after []byte
	for len(message) > 0 {
		number, _, size := protowire.ConsumeField(message)
		switch field := message[:size]; {
		case number < path[0]:
			before = append(before, field...)
		case number > path[0]:
			after = append(after, field...)
		default:
			old, _ = protowire.ConsumeBytes(field[protowire.SizeTag(number):])
		}
		message = message[size:]
	}
	if len(path) > 1 {
		content = withField(old, content, path[1:]...)
	}
	if len(content) > 0 {
		before = protowire.AppendBytes(protowire.AppendTag(before, path[0], protowire.BytesType), content)
	}
	return append(before, after...)
}
