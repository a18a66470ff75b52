package kubeletconf

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const kubeletAPIVersion = "kubelet.config.k8s.io/v1beta1"

// fieldCheck collects what is wrong with settings.
type fieldCheck struct {
	ignored []string
	faults  []error
}

// CheckFields returns the fields that the kubelet ignores, and an error for the values that keep it from starting.
func CheckFields(settings Settings) (ignored []string, err error) {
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
func (c *fieldCheck) fields(path, pattern string, settings Settings) {
	known := namesBelow(pattern)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		joined := strings.NewReplacer("-", "", "_", "").Replace(name) // it may be spelled like a flag
		switch at := slices.IndexFunc(known, func(field string) bool { return field == "*" || strings.EqualFold(field, joined) }); {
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
	settings, isMapping := value.(Settings)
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
	case Settings:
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
