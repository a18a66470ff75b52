package manifest

import (
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// sound reports whether a document may be converted, and records why not.
func (r *reader) sound(doc document, tree *yaml.Node) bool {
	r.expanded += expandedSize(tree, map[*yaml.Node]int{})
	if r.expanded > MaxBytes {
		r.stop(doc.file, doc.lineOf(tree, ""), "aliases expand to more than %d MiB", MaxBytes>>20)
		return false
	}
	return r.checkKeys(doc, tree, true)
}

// expandedSize is a lower bound of n's size with its aliases written out, or just over MaxBytes. It takes linear time.
func expandedSize(n *yaml.Node, anchors map[*yaml.Node]int) int {
	if n.Kind == yaml.AliasNode {
		if size, done := anchors[n.Alias]; done {
			return size
		}
		return MaxBytes + 1 // an anchor that contains itself
	}
	size := len(n.Value) + 1
	for _, child := range n.Content {
		size = min(size+expandedSize(child, anchors), MaxBytes+1)
	}
	if n.Anchor != "" {
		anchors[n] = size
	}
	return size
}

// checkKeys stops at the first fault, since the others usually have the same cause. Of a repeated key kubectl takes
// the last, and published charts rely on that. At the top it means that two objects ran together, and one would be lost.
func (r *reader) checkKeys(doc document, n *yaml.Node, top bool) bool {
	seen := map[string]int{}
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		key := n.Content[i]
		line := doc.lineOf(key, "")
		first, repeated := seen[key.Value]
		switch {
		case key.Kind == yaml.MappingNode:
			r.fault(doc.file, line, unrendered)
			return false
		case key.Style == 0 && hasOddIndent(key.Value):
			r.fault(doc.file, line, oddIndent)
			return false
		case !repeated || key.Tag == "!!merge":
			seen[key.Value] = line
		case top:
			r.fault(doc.file, line, "%q is already set in line %d: is a line with --- missing?", key.Value, first)
			return false
		default:
			r.warn(Fault{doc.file, line, fmt.Sprintf("%q is already set in line %d; the last value counts", key.Value, first)})
		}
	}
	for _, child := range n.Content {
		if !r.checkKeys(doc, child, false) {
			return false
		}
	}
	return true
}

// lineOf returns the line in the file of what path names below n, or of its nearest parent.
func (d document) lineOf(n *yaml.Node, path string) int {
	if n == nil {
		return d.line
	}
	line := n.Line
	for path != "" {
		var at *yaml.Node
		at, n, path = step(n, path)
		if at == nil {
			break
		}
		line = at.Line
	}
	return d.line + line - 1
}

// step follows the first element of path. It returns the key or item that the element names, its value, and the
// rest of the path; nil if there is none.
func step(n *yaml.Node, path string) (at, value *yaml.Node, rest string) {
	if n == nil {
		return nil, nil, ""
	}
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	path = strings.TrimPrefix(path, ".")
	switch n.Kind {
	case yaml.MappingNode: // keys may have dots, so the longest wins
		for i := 0; i < len(n.Content); i += 2 {
			key := n.Content[i]
			after, ok := strings.CutPrefix(path, "["+key.Value+"]")
			if !ok {
				after, ok = strings.CutPrefix(path, key.Value)
			}
			wholeKey := after == "" || after[0] == '.' || after[0] == '['
			longest := at == nil || len(after) <= len(rest)
			if ok && key.Value != "" && wholeKey && longest {
				at, value, rest = key, n.Content[i+1], after
			}
		}
	case yaml.SequenceNode:
		selector, after, _ := strings.Cut(strings.TrimPrefix(path, "["), "]")
		for i, item := range n.Content {
			if selector == strconv.Itoa(i) || selects(selector, item) {
				return item, item, after
			}
		}
	}
	return at, value, rest
}

// selects reports whether a selector such as port=80,protocol="TCP" fits an item. Fields that the item leaves to
// their defaults are ignored.
func selects(selector string, item *yaml.Node) bool {
	found := false
	for pair := range strings.SplitSeq(selector, ",") {
		key, want, ok := strings.Cut(pair, "=")
		if !ok || item.Kind != yaml.MappingNode {
			return false
		}
		if _, value, _ := step(item, key); value != nil {
			found = value.Value == strings.Trim(want, `"`)
			if !found {
				return false
			}
		}
	}
	return found
}
