// Package kubeletconf merges and checks fields of KubeletConfiguration. The kubelet ignores a field that it does not know,
// and exits on a wrong value; it says either only in its own log.
package kubeletconf

import "maps"

// Settings are some fields, with values as from JSON.
type Settings = map[string]any

// Merge returns a with b over it: mappings are merged, all other values replaced.
func Merge(a, b Settings) Settings {
	out := maps.Clone(a)
	if out == nil {
		out = Settings{}
	}
	for name, value := range b {
		have, both := out[name].(Settings)
		if more, ok := value.(Settings); ok && both {
			out[name] = Merge(have, more)
			continue
		}
		out[name] = value
	}
	return out
}
