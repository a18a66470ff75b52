package worker

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/lenient"
)

// This file finds the kubelet settings that would not do what they say. The kubelet ignores a field that it does not
// know, and exits on a value of the wrong type; it says either only in its own log.

const kubeletAPIVersion = "kubelet.config.k8s.io/v1beta1"

// fieldCheck collects what is wrong with settings.
type fieldCheck struct {
	ignored []string
	faults  []error
}

// checkFields returns the fields that the kubelet ignores, and an error for the values that keep it from starting.
func checkFields(settings object) (ignored []string, err error) {
	var c fieldCheck
	for _, h := range [][2]string{{"kind", "KubeletConfiguration"}, {"apiVersion", kubeletAPIVersion}} {
		if value := settings[h[0]]; value != nil && value != h[1] {
			return nil, fmt.Errorf("its %s is %v, not %s", h[0], value, h[1])
		}
	}
	c.fields("", "", settings)
	return c.ignored, errors.Join(c.faults...)
}

// fields checks a mapping. Its path is as the user wrote it, and its pattern as in kubeletFields; both end with a dot.
func (c *fieldCheck) fields(path, pattern string, settings object) {
	known := namesBelow(pattern)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		switch at := slices.IndexFunc(known, func(field string) bool { return field == "*" || strings.EqualFold(field, name) }); {
		case at < 0:
			c.ignored = append(c.ignored, path+name+" is no field of KubeletConfiguration that hactl knows; a kubelet that does not know it ignores it")
		case known[at] != name && known[at] != "*":
			c.ignored = append(c.ignored, fmt.Sprintf("the kubelet ignores %s; write %s", path+name, known[at]))
		default:
			c.value(path+name, pattern+known[at], settings[name])
		}
	}
}

func (c *fieldCheck) value(path, pattern string, value any) {
	wrong := func(want string) {
		c.faults = append(c.faults, fmt.Errorf("%s is %s: want %s", path, describeValue(value), want))
	}
	at := slices.IndexFunc(kubeletFields, func(t fieldType) bool { return slices.Contains(strings.Fields(t.paths), pattern) })
	items, isList := value.([]any)
	settings, isMapping := value.(object)
	switch wantsMapping := len(namesBelow(pattern+".")) > 0; {
	case value == nil:
	case at >= 0:
		if !kubeletFields[at].accepts(value) {
			wrong(kubeletFields[at].want)
		}
	case wantsMapping && isMapping:
		c.fields(path+".", pattern+".", settings)
	case wantsMapping:
		wrong("a mapping, as in {name: value}")
	case isList:
		for i, item := range items {
			c.value(fmt.Sprintf("%s[%d]", path, i), pattern+"[]", item)
		}
	default:
		wrong("a list, as in [value]")
	}
}

func describeValue(value any) string {
	switch value := value.(type) {
	case object:
		return "a mapping"
	case []any:
		return "a list"
	case string:
		return fmt.Sprintf("%q", value)
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}

// namesBelow returns the names that follow a prefix in the paths of kubeletFields.
func namesBelow(prefix string) (names []string) {
	for _, t := range kubeletFields {
		for path := range strings.FieldsSeq(t.paths) {
			if rest, ok := strings.CutPrefix(path, prefix); ok {
				name, _, _ := strings.Cut(rest, ".")
				names = append(names, strings.TrimSuffix(name, "[]"))
			}
		}
	}
	return names
}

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
	ignored, _ := checkFields(settings)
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
		if got := merge(wanted, here); !reflect.DeepEqual(merge(got, wanted), got) {
			lost = append(lost, fmt.Sprintf("hactl sets %s for this machine, in place of the value in the ConfigMap kubelet-config; to choose it, set it in /etc/hactl/kubelet.yaml", name))
		}
	}
	if items, replaces := own["registerWithTaints"].([]any); replaces {
		for _, t := range m.taints {
			if !slices.ContainsFunc(items, func(item any) bool { o, _ := item.(object); return o["key"] == t.Key && o["effect"] == t.Effect }) {
				lost = append(lost, fmt.Sprintf("registerWithTaints in /etc/hactl/kubelet.yaml replaces the taint %s:%s; to register with both, add it there", t.Key, t.Effect))
			}
		}
	}
	return lost
}
