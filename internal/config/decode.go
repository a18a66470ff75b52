package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/base/secret"
)

// decoder reads YAML files one after the other into one Cluster, and remembers where each field
// was set. It is strict, and continues after a fault, so that all faults are reported at once.
type decoder struct {
	defaults func() *Cluster // the values of fields that no file sets
	file     string
	faults   []*FieldError
	doubts   []*FieldError     // about values that are valid, but probably not read as they were meant
	at       map[string]string // path → file:line of the effective value
}

// yamlField is a field of a struct, or of one that it embeds.
type yamlField struct {
	reflect.StructField
	key, option string // from its tag
}

func yamlFields(t reflect.Type) []yamlField {
	var all []yamlField
	for _, f := range reflect.VisibleFields(t) {
		if !f.Anonymous && f.Tag.Get("yaml") != "-" {
			key, option, _ := strings.Cut(f.Tag.Get("yaml"), ",")
			all = append(all, yamlField{f, key, option})
		}
	}
	return all
}

// maxFile limits what is read; a real file has a few kilobytes.
const maxFile = 1 << 20

var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)

// read merges one file into c. An empty file changes nothing.
func (d *decoder) read(file string, data []byte, c *Cluster) {
	d.file = file
	known := len(d.faults)
	parsed := d.decode(data, c)
	if len(d.faults) == known {
		return
	}
	if line, err := blame(data, parsed); err != nil {
		d.faults = d.faults[:known] // they are only consequences
		d.fault(&yaml.Node{Line: line}, "", "", err)
	}
}

// decode reports whether the file is YAML, even if its content is invalid.
func (d *decoder) decode(data []byte, c *Cluster) (parsed bool) {
	if len(data) > maxFile {
		d.fault(nil, "", "", fmt.Errorf("the file has %d bytes; at most %d are read", len(data), maxFile))
		return true
	}
	dec := yaml.NewDecoder(strings.NewReader(string(data)))
	var doc, second yaml.Node
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return true
	case err != nil:
		d.syntax(err)
		return false
	}
	root := doc.Content[0]
	if v := valueOf(root, "apiVersion"); v != nil && strings.HasPrefix(v.Value, "kubeadm.k8s.io/") {
		d.fault(root, "", "", fmt.Errorf("this is kubeadm's configuration; hactl config import kubeadm %s prints hactl's", d.file))
		return true
	}
	if sops := valueOf(root, "sops"); sops != nil && valueOf(sops, "mac") != nil {
		d.fault(sops, "", "", errors.New("SOPS has encrypted this file: save the output of sops --decrypt, and name that file"))
		return true
	}
	switch err := dec.Decode(&second); {
	case errors.Is(err, io.EOF):
	case err != nil:
		d.syntax(err)
		return false
	default:
		d.fault(&second, "", "", errors.New("a second document begins here; a file can only contain one cluster"))
	}
	if root.Kind != yaml.ScalarNode || root.ShortTag() != "!!null" {
		d.value(root, reflect.ValueOf(c).Elem(), reflect.ValueOf(d.defaults()).Elem(), "")
	}
	return true
}

// syntax reports what the YAML parser did not understand.
func (d *decoder) syntax(err error) {
	at, msg := d.file, err.Error()
	if m := yamlLine.FindStringSubmatch(msg); m != nil {
		if m[1] != "" {
			at += ":" + m[1]
		}
		msg = m[2]
	}
	if strings.HasPrefix(msg, "unknown anchor") || msg == "did not find expected alphabetic or numeric character" {
		msg = `a value that begins with * or & needs quotes, as in "*.example.com"`
	}
	if strings.HasSuffix(msg, "are not allowed in this context") {
		msg += `; check the indentation, and put quotes around a value such as "oidc:" or "-"`
	}
	d.faults = append(d.faults, &FieldError{At: at, Err: fmt.Errorf("not YAML: %s", msg)})
}

func (d *decoder) fault(n *yaml.Node, path, value string, err error) {
	d.faults = append(d.faults, &FieldError{Path: path, Value: value, At: d.pos(n), Err: err})
}

func (d *decoder) doubt(n *yaml.Node, path, value, text string) {
	d.doubts = append(d.doubts, &FieldError{Path: path, Value: value, At: d.pos(n), Err: errors.New(text)})
}

func (d *decoder) pos(n *yaml.Node) string {
	if n == nil || n.Line == 0 {
		return d.file
	}
	return d.file + ":" + strconv.Itoa(n.Line)
}

// value decodes n into v, whose default is def.
func (d *decoder) value(n *yaml.Node, v, def reflect.Value, path string) {
	d.at[path] = d.pos(n)
	switch {
	case n.Kind == yaml.AliasNode:
		d.fault(n, path, "*"+n.Value, errors.New("aliases are not supported; write the value out"))
		return
	case n.Style&yaml.TaggedStyle != 0:
		d.fault(n, path, n.Tag, errors.New("YAML tags are not supported; write the plain value"))
		return
	case n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null":
		v.Set(def) // "field:" without a value means the default
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		// Decode into a copy: another Cluster may share what v points to.
		elem := reflect.New(v.Type().Elem())
		fresh := reflect.ValueOf(d.newElement(elem.Elem().Interface()))
		elem.Elem().Set(fresh)
		if !v.IsNil() {
			elem.Elem().Set(v.Elem())
		}
		d.value(n, elem.Elem(), fresh, path)
		v.Set(elem)
	case reflect.Struct:
		d.fields(n, v, def, path)
	case reflect.Slice:
		d.list(n, v, path)
	case reflect.Map:
		if v.Type().Elem().Kind() == reflect.Interface {
			d.freeForm(n, v, path)
		} else {
			d.stringMap(n, v, path)
		}
	default:
		known := len(d.faults)
		d.scalar(n, v, path)
		if means := emptyMeans[path]; means != "" && v.IsZero() && len(d.faults) == known {
			d.doubt(n, path, "", fmt.Sprintf("%q stands for %s", n.Value, means))
		}
	}
}

// fields decodes a mapping into a struct. Fields that are not in it keep their values.
func (d *decoder) fields(n *yaml.Node, v, def reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		d.mismatch(n, path, wantFields)
		return
	}
	index := map[string][]int{}
	var names []string
	for _, f := range yamlFields(v.Type()) {
		index[f.key] = f.Index
		names = append(names, f.key)
	}
	d.pairs(n, path, func(key, val *yaml.Node, sub string) {
		i, known := index[key.Value]
		if !known {
			if addons, ok := v.Addr().Interface().(*Addons); ok && d.ownAddon(key, val, addons, names, sub) {
				return
			}
			msg := "unknown field"
			if name, ok := strings.CutPrefix(path, "addons."); ok && !strings.Contains(name, ".") && v.Type() != reflect.TypeFor[OwnAddon]() && sourceOf(n) != "" {
				if key.Value != sourceOf(n) {
					return // under another name, this field may be right
				}
				msg = name + " is built in: give your own add-on another name; a chart's release keeps this one with release: " + name
			} else if first, rest, dotted := strings.Cut(key.Value, "."); dotted && slices.Contains(names, first) {
				msg += "; a dot stands for nesting: write " + first + ": {" + strings.ReplaceAll(rest, ".", ": {") +
					": …" + strings.Repeat("}", strings.Count(key.Value, "."))
			} else if advice := foreignAddonField(key.Value); advice != "" && v.Type() == reflect.TypeFor[OwnAddon]() {
				msg += "; " + advice
			} else if near := nearest(key.Value, names); near != "" {
				msg += "; did you mean " + near + "?"
			} else if places := placesOf(sub); len(places) > 0 && len(places) <= 3 {
				msg += "; did you mean " + strings.Join(places, " or ") + "?"
			} else {
				msg += "; known here: " + strings.Join(names, ", ")
			}
			d.fault(key, sub, "", errors.New(msg))
			return
		}
		d.value(val, v.FieldByIndex(i), def.FieldByIndex(i), sub)
	})
}

// pairs calls f for each pair of a mapping, and reports keys that are repeated or not plain
// words.
func (d *decoder) pairs(n *yaml.Node, path string, f func(key, val *yaml.Node, sub string)) {
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, val := n.Content[i], n.Content[i+1]
		if key.Kind != yaml.ScalarNode {
			d.fault(key, path, "", errors.New("a field's name must be a word"))
			continue
		}
		if key.ShortTag() == "!!merge" {
			d.fault(key, path, "<<", errors.New("merge keys are not supported; write the fields out"))
			continue
		}
		sub := join(path, key.Value)
		if line, twice := lines[key.Value]; twice {
			d.fault(key, sub, "", fmt.Errorf("given twice; the first is in line %d", line))
			continue
		}
		lines[key.Value] = key.Line
		f(key, val, sub)
	}
}

// commandLine matches the paths of lists in which one text could be a program, or a line for a shell.
var commandLine = regexp.MustCompile(`^fenceHook$|\.command$|\.vipHooks\.`)

// isOneItem reports whether a text in place of a list of texts can only be its one item.
func isOneItem(text, path string) bool {
	return text != "" && !strings.ContainsAny(text, ", \t\n") && !commandLine.MatchString(path)
}

// list decodes a sequence or its only item, which replaces the previous value.
func (d *decoder) list(n *yaml.Node, v reflect.Value, path string) {
	switch isValues := strings.HasSuffix(path, ".values"); {
	case n.Kind != yaml.ScalarNode:
	case isValues && n.Value == "":
		n = &yaml.Node{Kind: yaml.SequenceNode}
	case isValues, path == "proxy.noProxy", // one file, or the value of NO_PROXY
		v.Type().Elem().Kind() == reflect.String && isOneItem(n.Value, path):
		n = &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{n}}
	}
	if n.Kind != yaml.SequenceNode {
		d.mismatch(n, path, wantList)
		return
	}
	for p := range d.at {
		if strings.HasPrefix(p, path+"[") {
			delete(d.at, p)
		}
	}
	list := reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content))
	for i, item := range n.Content {
		elem := list.Index(i)
		fresh := reflect.ValueOf(d.newElement(elem.Interface()))
		elem.Set(fresh)
		d.value(item, elem, fresh, fmt.Sprintf("%s[%d]", path, i))
	}
	if list.Len() == 0 {
		list = reflect.Zero(v.Type()) // always the same value for "none", so that two Clusters can be compared
	}
	v.Set(list)
}

// stringMap merges a mapping of strings. A key without a value is removed.
func (d *decoder) stringMap(n *yaml.Node, v reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		d.mismatch(n, path, "a mapping of names to values")
		return
	}
	merged := reflect.MakeMap(v.Type())
	for it := v.MapRange(); it.Next(); {
		merged.SetMapIndex(it.Key(), it.Value())
	}
	d.pairs(n, path, func(key, val *yaml.Node, sub string) {
		elem := reflect.New(v.Type().Elem()).Elem()
		if val.Kind == yaml.ScalarNode && val.ShortTag() == "!!null" {
			if !merged.MapIndex(reflect.ValueOf(key.Value)).IsValid() {
				d.doubt(key, sub, "", `it has no value, so it is left out; for an empty value, write ""`)
			}
			merged.SetMapIndex(reflect.ValueOf(key.Value), reflect.Value{})
			return
		}
		d.value(val, elem, elem, sub)
		merged.SetMapIndex(reflect.ValueOf(key.Value), elem)
	})
	v.Set(merged)
}

// scalar decodes a single value.
func (d *decoder) scalar(n *yaml.Node, v reflect.Value, path string) {
	want := wantText
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		want = "a duration, as in 3s"
	case v.Type() == reflect.TypeFor[Size]():
		want = "a size, as in 8Gi"
	case v.Type() == reflect.TypeFor[MasterNodes]():
		want = "one word"
	case v.Kind() == reflect.Int:
		want = "a whole number"
	case v.Kind() == reflect.Bool:
		want = "true or false"
	}
	if n.Kind != yaml.ScalarNode {
		d.mismatch(n, path, want)
		return
	}
	// set stores a number that has its own notation, or reports the fault with the value shown.
	set := func(number int64, shown string, err error) {
		if err != nil {
			d.fault(n, path, shown, err)
			return
		}
		v.SetInt(number)
	}
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		dur, err := lenient.Duration(n.Value)
		if err != nil {
			err = errors.New("not a duration: write a number with its unit, as in 100ms, 3s, 1h, 7d")
		}
		set(int64(dur), n.Value, err)
	case v.Type() == reflect.TypeFor[Size]():
		size, err := ParseSize(n.Value)
		set(int64(size), "", err)
	case v.Type() == reflect.TypeFor[MasterNodes]():
		var m MasterNodes
		err := m.UnmarshalText([]byte(n.Value))
		set(int64(m), n.Value, err)
	case v.Kind() == reflect.Int && strings.HasSuffix(path, ".asn") && strings.ContainsAny(n.Value, ".Ss"):
		asn, err := parseASN(n.Value)
		set(asn, n.Value, err)
	case v.Kind() == reflect.Int:
		i, err := strconv.Atoi(n.Value) // also accepts quotes
		quoted := n.ShortTag() == "!!str" && err == nil
		plainNumber := n.ShortTag() == "!!int" && n.Decode(&i) == nil
		if !quoted && !plainNumber {
			d.mismatch(n, path, want)
			return
		}
		if decimal, err := strconv.Atoi(n.Value); err == nil && decimal != i {
			d.doubt(n, path, n.Value, fmt.Sprintf("the leading zero makes it octal, so it is read as %d", i))
		}
		v.SetInt(int64(i))
	case v.Kind() == reflect.Bool:
		var b bool
		if n.Decode(&b) != nil { // also accepts yes and no
			d.mismatch(n, path, want)
			return
		}
		v.SetBool(b)
	default:
		if host, port, err := net.SplitHostPort(n.Value); err == nil && strings.HasSuffix(path, "ssh.host") {
			d.doubt(n, path, n.Value, fmt.Sprintf("ssh takes all of it for a name; write ssh: {host: %s, port: %s}", host, port))
		}
		v.SetString(n.Value)
		isRefused := strings.HasSuffix(path, "ssh.key") && strings.Contains(n.Value, "\n")
		if isSecretItself(path, n.Value) && !isRefused { // it must not get into messages, units or the machines' files
			d.doubt(n, path, "", "has the secret itself, which is left out; save the secret in a file, and name that file")
			v.SetString(secret.Hidden)
		}
	}
}

// The kinds of value for which mismatch has further advice.
const (
	wantText   = "a text"
	wantList   = "a list"
	wantFields = "a mapping of fields"
)

// mismatch reports a value of the wrong kind.
func (d *decoder) mismatch(n *yaml.Node, path, want string) {
	is, value := "", ""
	switch {
	case want == wantText && strings.HasSuffix(path, "].patch"):
		want += " (write patch: | and the patch on the lines below)"
	case want == wantList && strings.HasSuffix(path, ".values"):
		want = valuesFiles
	case want == wantText && strings.HasSuffix(path, "CIDR"):
		want += " (two ranges have a comma between them)"
	case want == wantText && strings.Contains(path, ".taints["):
		want += " (KEY[=VALUE]:EFFECT)"
	case want == wantFields && strings.HasPrefix(path, "addons.") && strings.Count(path, ".") == 1:
		want += fmt.Sprintf(", such as {enabled: %t}", n.Value == "true")
	}
	if n.Kind == yaml.SequenceNode && len(n.Content) == 1 && want == wantText {
		if _, err := netip.ParseAddr(n.Content[0].Value); err == nil {
			d.fault(n, path, "["+n.Content[0].Value+"]", errors.New("leave the brackets out"))
			return
		}
	}
	switch n.Kind {
	case yaml.MappingNode:
		is = "a mapping"
	case yaml.SequenceNode:
		is = "a list"
	default:
		kinds := map[string]string{"!!str": "a text", "!!int": "a number", "!!float": "a decimal number", "!!bool": "true or false", "!!timestamp": "a date"}
		is, value = cmp.Or(kinds[n.ShortTag()], "a single value"), n.Value
	}
	d.fault(n, path, value, fmt.Errorf("must be %s, not %s", want, is))
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
