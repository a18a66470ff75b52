package worker

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/config/kubeletconf"
)

// This file finds the kubelet settings that would not do what they say. The kubelet ignores a field that it does not
// know, and exits on a value of the wrong type; it says either only in its own log.

// withPastingMistake adds a cause to an error of the YAML parser, whose own words do not lead to it.
func withPastingMistake(text string, err error) error {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(strings.TrimLeft(line, " "), "#")
		switch {
		case err == nil:
			return nil
		case strings.HasPrefix(line, "\t"), strings.Contains(line, "\u00a0"):
			return fmt.Errorf("%w; line %d has a tab or a no-break space, where YAML wants plain spaces", err, i+1)
		case strings.HasPrefix(line, "```"):
			return fmt.Errorf("%w; line %d is Markdown's fence, and not YAML", err, i+1)
		}
	}
	return err
}

var octal = regexp.MustCompile(`^[-+]?0[0-7]+$`)

// misreadYAML lists what gets lost or changed when a file of settings is decoded.
func misreadYAML(text []byte) (doubts []string) {
	var walk func(*yaml.Node)
	walk = func(n *yaml.Node) {
		for i, child := range n.Content {
			if n.Kind == yaml.MappingNode && i%2 == 1 && child.Tag == "!!null" && child.Value == "" {
				key := n.Content[i-1]
				doubts = append(doubts, fmt.Sprintf("line %d: %s has no value, which unsets it; if you mean that, write null", key.Line, key.Value))
			}
			if child.Tag == "!!int" && octal.MatchString(child.Value) {
				doubts = append(doubts, fmt.Sprintf("line %d: %s is read as an octal number; leave out the first 0", child.Line, child.Value))
			}
			walk(child)
		}
	}
	documents := yaml.NewDecoder(strings.NewReader(lenient.Text(text)))
	var first yaml.Node
	if documents.Decode(&first) != nil { // it is empty, or the caller has refused it
		return nil
	}
	for walk(&first); ; {
		var more any
		if err := documents.Decode(&more); errors.Is(err, io.EOF) {
			return doubts
		} else if err != nil || more != nil {
			return append(doubts, "only its first YAML document is read, and not what follows the line ---")
		}
	}
}

// ignoredSettings lists what has no effect, or another than it seems to have, in a file of settings.
func ignoredSettings(text []byte) []string {
	settings, _ := decodeSettings(text) // kubeletConfiguration and readOwn return the errors
	ignored, _ := kubeletconf.CheckFields(settings)
	return append(misreadYAML(text), ignored...)
}

// overridden lists the settings of the cluster that this machine does not get, and those of the machine that own replaces.
func overridden(cluster object, m machine, own object) (lost []string) {
	here := m.settings()
	for _, name := range slices.Sorted(maps.Keys(here)) {
		wanted := object{name: cluster[name]}
		if name == "cgroupDriver" || wanted[name] == nil || wanted[name] == "" || own[name] != nil { // the cluster always has a driver
			continue
		}
		if got := kubeletconf.Merge(wanted, here); !reflect.DeepEqual(kubeletconf.Merge(got, wanted), got) {
			lost = append(lost, fmt.Sprintf("hactl sets %s for this machine, in place of the value in the ConfigMap kubelet-config; "+
				"to choose it, set it in /etc/hactl/kubelet.yaml", name))
		}
	}
	if items, replaces := own["registerWithTaints"].([]any); replaces {
		for _, t := range m.taints {
			if !slices.ContainsFunc(items, func(item any) bool { o, _ := item.(object); return o["key"] == t.Key && o["effect"] == t.Effect }) {
				lost = append(lost, fmt.Sprintf("registerWithTaints in /etc/hactl/kubelet.yaml replaces the taint %s:%s; "+
					"to register with both, add it there", t.Key, t.Effect))
			}
		}
	}
	return lost
}
