package generated

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Input is what Keep needs.
type Input struct {
	// Renderings are the objects of one chart with the same values, several times. With three, chance no longer
	// makes a generated character look fixed.
	Renderings [][]*unstructured.Unstructured
	Previous   []*unstructured.Unstructured // what the cluster has; of two versions of an object, the first counts
	Passwords  []string                     // those in the chart's values, of which it may make salted hashes
	Now        time.Time
}

// Report says which previous values Keep has kept, and which not. It quotes none.
type Report struct {
	// Kept are the fields that do not get what the chart has rendered.
	Kept []string
	// Replaced are the fields whose fresh values may take the place of some that are in use.
	Replaced []string
	Renewed  bool // the certificates, because of their age
}

// A field is a text with generated parts.
type field struct {
	object   *unstructured.Unstructured
	path     string
	lines    []line
	gone     []string // lines of its previous text that it no longer has
	isNewKey bool     // of a Secret
	write    func(string)
}

func (f *field) String() string {
	return fmt.Sprintf("%s %s: %s", f.object.GetKind(), f.object.GetName(), f.path[1:])
}

// keeper is Keep in progress.
type keeper struct {
	Input
	fields []*field
	report Report
}

// Keep gives the generated values in the first rendering their previous values. It returns an error rather than
// guess which of several values one had.
func Keep(in Input) (Report, error) {
	k := &keeper{Input: in}
	for _, objects := range append(slices.Clone(in.Renderings), in.Previous) {
		for _, o := range objects {
			foldStringData(o)
		}
	}
	first := in.Renderings[0]
	for _, other := range in.Renderings[1:] {
		if !align(first, other) {
			return Report{}, errors.New("the chart has other objects each time it is rendered")
		}
	}
	previous := make([]*unstructured.Unstructured, len(first))
	for i, o := range first {
		var versions []any
		for _, other := range column(in.Renderings, i) {
			versions = append(versions, other.Object)
		}
		var old any
		previous[i] = k.previous(column(in.Renderings, i))
		if previous[i] != nil {
			old = previous[i].Object
		}
		k.walk(o, "", versions, old, nil)
	}
	if err := k.follow(); err != nil {
		return Report{}, err
	}
	losesKeys := k.losesKeys(first, previous)
	for _, f := range k.fields {
		maybeRenamed := f.isNewKey && losesKeys
		lostValues := len(f.gone) > 0 || maybeRenamed
		if lostValues && slices.ContainsFunc(f.parts(), func(p *part) bool { return p.value == "" && len(p.fresh) >= minSize }) {
			k.replaces(f)
		}
	}
	k.renewCertificates()
	k.renewHashes()
	k.write()
	if !sameSettings(first, previous) {
		k.renewChecksums()
		k.write()
	}
	for _, f := range k.fields {
		if slices.ContainsFunc(f.parts(), func(p *part) bool { return p.value != "" }) {
			k.report.Kept = append(k.report.Kept, f.String())
		}
	}
	return k.report, nil
}

// align puts the objects of another rendering into the order of the first, because Helm lists a map in any order. An
// object whose name is generated is paired with the first of its kind whose name begins most alike.
func align(first, other []*unstructured.Unstructured) (ok bool) {
	left, pairs := slices.Clone(other), make([]*unstructured.Unstructured, len(first))
	for _, exact := range []bool{true, false} {
		for i, o := range first {
			best, longest := -1, -1
			for j, candidate := range left {
				if pairs[i] != nil || candidate.GroupVersionKind() != o.GroupVersionKind() {
					continue
				}
				names := []string{namespace(o) + "/" + o.GetName(), namespace(candidate) + "/" + candidate.GetName()}
				if exact != alike(names) {
					continue
				}
				if common := len(around(names).fixed[0]); common > longest {
					best, longest = j, common
				}
			}
			if best >= 0 {
				pairs[i] = left[best]
				left = slices.Delete(left, best, best+1)
			}
		}
	}
	copy(other, pairs)
	return len(left) == 0 && len(other) == len(first)
}

func (k *keeper) replaces(f *field) {
	if !slices.Contains(k.report.Replaced, f.String()) {
		k.report.Replaced = append(k.report.Replaced, f.String())
	}
}

// losesKeys reports whether a previous Secret has a key that objects no longer have. It may have been renamed.
func (k *keeper) losesKeys(objects, previous []*unstructured.Unstructured) bool {
	for _, old := range k.Previous {
		var now map[string]any
		if i := slices.Index(previous, old); i >= 0 {
			now, _ = objects[i].Object["data"].(map[string]any)
		}
		data, _ := old.Object["data"].(map[string]any)
		for key := range data {
			if old.GetKind() == "Secret" && now[key] == nil {
				return true
			}
		}
	}
	return false
}

func (k *keeper) write() {
	for _, f := range k.fields {
		f.write(join(f.lines))
	}
}

// foldStringData moves a Secret's stringData into its data, as the API server does.
func foldStringData(o *unstructured.Unstructured) {
	plain, _ := o.Object["stringData"].(map[string]any)
	if o.GetKind() != "Secret" || plain == nil {
		return
	}
	data, _ := o.Object["data"].(map[string]any)
	if data == nil {
		data = map[string]any{}
	}
	for key, value := range plain {
		if text, ok := value.(string); ok {
			data[key], o.Object["data"] = base64.StdEncoding.EncodeToString([]byte(text)), data
			delete(plain, key)
		}
	}
	if len(plain) == 0 {
		delete(o.Object, "stringData")
	}
}

// previous returns the earlier version of an object, whose name may be generated too; nil if it is new.
func (k *keeper) previous(versions []*unstructured.Unstructured) *unstructured.Unstructured {
	var names []string
	for _, o := range versions {
		names = append(names, o.GetName())
	}
	o, name := versions[0], compare(names)
	for _, old := range k.Previous {
		if old.GroupVersionKind().GroupKind() != o.GroupVersionKind().GroupKind() || namespace(old) != namespace(o) {
			continue
		}
		fitsGenerated := old.GetName() != names[0] && !alike(names) && len(recall(name, old.GetName())) == 0
		if old.GetName() == names[0] || fitsGenerated {
			return old
		}
	}
	return nil
}

func namespace(o *unstructured.Unstructured) string { return cmp.Or(o.GetNamespace(), "default") }

// walk collects the fields in which the versions of a value differ. set replaces the first version.
func (k *keeper) walk(o *unstructured.Unstructured, path string, versions []any, old any, set func(any)) {
	if !slices.ContainsFunc(versions, func(v any) bool { return !reflect.DeepEqual(v, versions[0]) }) {
		return
	}
	keep := func() {
		set(old)
		k.report.Kept = append(k.report.Kept, (&field{object: o, path: path}).String())
	}
	if all, ok := each[map[string]any](versions); ok {
		before, _ := old.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(all[0])) {
			var below []any
			for _, m := range all {
				below = append(below, m[key])
			}
			k.walk(o, path+"."+key, below, before[key], func(v any) { all[0][key] = v })
		}
	} else if _, isList := versions[0].([]any); isList && reordered(versions...) {
		if reordered(versions[0], old) {
			keep()
		}
	} else if all, ok := each[[]any](versions); ok && !slices.ContainsFunc(all, func(l []any) bool { return len(l) != len(all[0]) }) {
		before, _ := old.([]any)
		for i := range all[0] {
			k.walk(o, path+"["+strconv.Itoa(i)+"]", column(all, i), counterpart(all, i, before), func(v any) { all[0][i] = v })
		}
	} else if all, ok := each[string](versions); ok {
		before, _ := old.(string)
		k.text(&field{object: o, path: path, write: func(text string) { set(text) }}, all, before)
	} else if old != nil {
		keep()
	}
}

// reordered reports whether texts or lists differ only in the order of their lines or items, and of the words in each.
// Helm lists a map that way, and nothing in it is generated.
func reordered[T any](versions ...T) bool {
	var sorted []string
	for _, v := range versions {
		items := strings.Split(fmt.Sprint(v), "\n")
		if list, ok := any(v).([]any); ok {
			items = nil
			for _, item := range list {
				items = append(items, fmt.Sprint(item))
			}
		}
		for i, item := range items {
			items[i] = fmt.Sprint(slices.Sorted(slices.Values(wordOrSign.FindAllString(item, -1))))
		}
		slices.Sort(items)
		sorted = append(sorted, fmt.Sprint(items))
	}
	return alike(sorted)
}

func each[T any](values []any) (all []T, ok bool) {
	for _, v := range values {
		typed, ok := v.(T)
		if !ok {
			return nil, false
		}
		all = append(all, typed)
	}
	return all, true
}

// counterpart returns the previous version of item i of a list, to which items may have been added: the one with its
// name, or else the most similar of those that the list no longer has.
func counterpart(lists [][]any, i int, previous []any) any {
	has := func(list []any, item any) bool {
		return slices.ContainsFunc(list, func(other any) bool { return reflect.DeepEqual(item, other) })
	}
	name := func(item any) any { m, _ := item.(map[string]any); return m["name"] }
	item, rank := lists[0][i], 0
	if own, ok := name(item).(string); ok && own == name(lists[len(lists)-1][i]) {
		if at := slices.IndexFunc(previous, func(old any) bool { return name(old) == own }); at >= 0 {
			return previous[at]
		}
		return nil
	}
	texts, isText := each[string](column(lists, i))
	fits := func(other any) bool {
		text, _ := other.(string)
		lacksText := isText && text == ""
		if lacksText || has(lists[len(lists)-1], other) {
			return false
		}
		return !isText || len(recall(compare(texts), text)) == 0
	}
	for _, earlier := range lists[0][:i] {
		if fits(earlier) {
			rank++
		}
	}
	left := slices.DeleteFunc(slices.Clone(previous), func(old any) bool { return !fits(old) })
	switch {
	case rank < len(left):
		return left[rank]
	case isText: // its fixed words have changed, so offer the lines of all that are gone
		gone, _ := each[string](slices.DeleteFunc(slices.Clone(previous), func(old any) bool { return has(lists[0], old) }))
		return strings.Join(append(gone, ""), "\n")
	}
	return nil
}

// text adds a field, and gives its parts the values that are plain from its previous text.
func (k *keeper) text(f *field, renderings []string, previous string) {
	inSecret := f.object.GetKind() == "Secret" && strings.HasPrefix(f.path, ".data.")
	f.isNewKey = inSecret && previous == ""
	plain, isBase64 := decode(renderings)
	isSecretData := isBase64 && inSecret
	isEncodedPEM := isBase64 && !inSecret && pemBlock.MatchString(plain[0])
	if isSecretData || isEncodedPEM {
		write := f.write
		f.write = func(text string) { write(base64.StdEncoding.EncodeToString([]byte(text))) }
		old, _ := base64.StdEncoding.DecodeString(previous)
		renderings, previous = plain, string(old)
	}
	if reordered(renderings...) {
		if reordered(renderings[0], previous) {
			f.write(previous)
			k.report.Kept = append(k.report.Kept, f.String())
		}
		return
	}
	isWhole := !utf8.ValidString(strings.Join(renderings, ""))
	f.lines = whole(renderings)
	if !isWhole {
		f.lines, isWhole = bare(compare(renderings), renderings)
	}
	if isWhole && !strings.HasSuffix(f.path, "]") {
		f.lines[0].parts[0].value = previous
	} else {
		f.gone = recall(f.lines, previous)
	}
	k.fields = append(k.fields, f)
}

func decode(texts []string) (plain []string, ok bool) {
	for _, text := range texts {
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, false
		}
		plain = append(plain, string(data))
	}
	return plain, true
}

// follow finds values for the parts in new and changed lines: from other places that have the same part, and from
// the lines that are gone.
func (k *keeper) follow() error {
	k.spread()
	for _, f := range k.fields {
		for _, l := range f.lines {
			for i, p := range l.parts {
				if p.value != "" || len(p.fresh) < minSize {
					continue
				}
				if found := l.candidates(i, f.gone, join(f.lines)); len(found) > 1 {
					return fmt.Errorf("%s has a generated value in a line that changes, and it is not clear which value it had: set it in the chart's values", f)
				} else if len(found) == 1 {
					p.value = found[0]
					k.spread()
				}
			}
		}
	}
	isNew := func(p *part) bool { return p.value == "" }
	for _, f := range k.fields { // a part may have had another size
		open := slices.DeleteFunc(slices.Clone(f.lines), func(l line) bool { return !slices.ContainsFunc(l.parts, isNew) })
		for _, p := range (&field{lines: open}).parts() {
			p.sameSize = false
		}
		f.gone = recall(open, strings.Join(f.gone, ""))
	}
	k.spread()
	return nil
}

// spread gives each part without a value that of another place with the same fresh text, also in base64.
func (k *keeper) spread() {
	known := map[string]string{}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	all := k.allParts()
	for _, p := range all {
		if p.value != "" && len(p.fresh) >= minSize {
			known[p.fresh], known[encode(p.fresh)] = p.value, encode(p.value)
		}
	}
	for _, p := range all {
		p.value = cmp.Or(p.value, known[p.fresh])
	}
}

func (k *keeper) allParts() (all []*part) {
	for _, f := range k.fields {
		all = append(all, f.parts()...)
	}
	return all
}

func (f *field) parts() (all []*part) {
	for _, l := range f.lines {
		all = append(all, l.parts...)
	}
	return all
}
