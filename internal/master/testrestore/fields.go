package testrestore

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/encoding/protowire"
)

// How objects begin in etcd, unless they are JSON.
const (
	protobufMagic = "k8s\x00"
	cborMagic     = "\xd9\xd9\xf7"
)

// field is the path to a string in an object, in JSON and in protobuf (k8s.io/api/core/v1/generated.proto).
// Four strings do not justify linking Kubernetes' types.
type field struct {
	names   []string
	numbers []protowire.Number
}

var (
	podRangeField  = field{[]string{"spec", "podCIDR"}, []protowire.Number{2, 1}}
	podRangesField = field{[]string{"spec", "podCIDRs"}, []protowire.Number{2, 7}}
	kubeletField   = field{[]string{"status", "nodeInfo", "kubeletVersion"}, []protowire.Number{3, 7, 7}}
	clusterIPField = field{[]string{"spec", "clusterIP"}, []protowire.Number{2, 3}}
)

// values returns the strings at f that are not empty; none if the object cannot be decoded, which the
// API server will report.
func values(object []byte, f field) []string {
	if envelope, ok := bytes.CutPrefix(object, []byte(protobufMagic)); ok {
		const raw = 2 // runtime.Unknown's field for the object
		return protobufValues(envelope, append([]protowire.Number{raw}, f.numbers...))
	}
	for _, name := range f.names {
		var fields map[string]json.RawMessage
		if json.Unmarshal(object, &fields) != nil {
			return nil
		}
		object = fields[name]
	}
	var one string
	if json.Unmarshal(object, &one) == nil && one != "" {
		return []string{one}
	}
	var all []string
	_ = json.Unmarshal(object, &all) // anything else has no strings
	return all
}

func protobufValues(message []byte, path []protowire.Number) (all []string) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return all
		}
		if number == path[0] && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(message)
			if value, _ := protowire.ConsumeBytes(message[tag:]); len(path) > 1 {
				all = append(all, protobufValues(value, path[1:])...)
			} else if len(value) > 0 {
				all = append(all, string(value))
			}
		}
		message = message[size:]
	}
	return all
}
