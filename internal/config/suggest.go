package config

import (
	"reflect"
	"slices"
	"strings"
)

// nearest returns the candidate that a misspelt word was probably meant to be, or "" if none is
// similar. It ignores case, "-" and "_".
func nearest(word string, candidates []string) string {
	plain := func(s string) string {
		return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(s))
	}
	w := plain(word)
	if len(w) > 64 {
		return ""
	}
	best, bestDist := "", 3 // at most two mistakes
	for _, c := range slices.Sorted(slices.Values(candidates)) {
		p := plain(c)
		d := editDistance(w, p)
		if strings.TrimSuffix(w, "s") == strings.TrimSuffix(p, "s") {
			d = 0
		}
		// Two mistakes in a word of four letters make a different word.
		if d < bestDist && d*3 <= len(p) {
			best, bestDist = c, d
		}
	}
	return best
}

// nested returns the paths that a field would have if it were indented further: those below the struct t that end in
// the given names, with other names before or between them.
func nested(t reflect.Type, names []string) (paths []string) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range yamlFields(t) {
		rest := names
		if f.key == names[0] {
			rest = names[1:]
		}
		if len(rest) == 0 {
			paths = append(paths, f.key)
			continue
		}
		for _, below := range nested(f.Type, rest) {
			paths = append(paths, f.key+"."+below)
		}
	}
	return paths
}

// placesOf returns where the unknown field at path may belong: the least deep of such paths.
func placesOf(path string) []string {
	paths := nested(reflect.TypeFor[Cluster](), strings.Split(path, "."))
	depth := func(path string) int { return strings.Count(path, ".") }
	slices.SortStableFunc(paths, func(a, b string) int { return depth(a) - depth(b) })
	if i := slices.IndexFunc(paths, func(p string) bool { return depth(p) > depth(paths[0]) }); i >= 0 {
		return paths[:i]
	}
	return paths
}

// editDistance counts the insertions, deletions, replacements and swaps of neighbours that turn a
// into b (optimal string alignment).
func editDistance(a, b string) int {
	prev2, prev := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		cur := make([]int, len(b)+1)
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
		prev2, prev = prev, cur
	}
	return prev[len(b)]
}
