package generated

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A part is a generated piece of a line.
type part struct {
	fresh    string // in the first rendering
	value    string // what it becomes; empty: fresh
	sameSize bool   // in all renderings
}

// A line has the same text in all renderings, except for its parts. A PEM block counts as one line.
type line struct {
	fixed []string // before, between and after the parts
	parts []*part
}

var (
	lineOrBlock = regexp.MustCompile(`(?s)[^\n]*?-----BEGIN [^\n]*\n.*?-----END [^\n]*\n?|[^\n]*\n|[^\n]+`)
	pemBlock    = regexp.MustCompile(`(?s)-----BEGIN .*?-----END [A-Z0-9 ]+-----`)
	timestamp   = regexp.MustCompile(`\d{4}-\d\d-\d\d[T _-]\d\d[:-]\d\d[:-]\d\d(\.\d+)?( [+-]\d{4} \w+ m=\+[\d.]+)?`)
	wordOrSign  = regexp.MustCompile(`[A-Za-z0-9]+|.`)
	word        = regexp.MustCompile(`[A-Za-z0-9]+`)
)

// minSize is the size below which a value is too likely to be in another place by chance.
const minSize = 6

func splitLines(text string) []string { return lineOrBlock.FindAllString(text, -1) }

// compare returns the lines of a text, given its renderings.
func compare(renderings []string) (lines []line) {
	split := make([][]string, len(renderings))
	for i, text := range renderings {
		split[i] = splitLines(text)
		if len(split[i]) != len(split[0]) {
			return []line{around(renderings)}
		}
	}
	for i := range split[0] {
		lines = append(lines, compareLine(column(split, i)))
	}
	return lines
}

func compareLine(renderings []string) line {
	if alike(renderings) {
		return line{fixed: renderings[:1]}
	}
	for _, unit := range []*regexp.Regexp{pemBlock, timestamp, word} {
		if l, ok := byUnits(unit, renderings); ok {
			return l
		}
	}
	return around(renderings)
}

// byUnits makes a part of each match of unit that differs, if the renderings have the same text between those.
func byUnits(unit *regexp.Regexp, renderings []string) (l line, ok bool) {
	between := unit.Split(renderings[0], -1)
	var units [][]string
	for _, text := range renderings {
		if !slices.Equal(unit.Split(text, -1), between) {
			return l, false
		}
		units = append(units, unit.FindAllString(text, -1))
	}
	var parts [][]string // each in all renderings
	l.fixed = []string{between[0]}
	for i, text := range units[0] {
		switch all, last := column(units, i), len(parts); {
		case alike(all):
			l.fixed[last] += text + between[i+1]
		case last > 0 && unit == word && !strings.ContainsFunc(l.fixed[last], func(r rune) bool { return r == ' ' || inWord(r) }):
			for j := range all { // the punctuation may be chance, as a slash in base64 is
				parts[last-1][j] += l.fixed[last] + all[j]
			}
			l.fixed[last] = between[i+1]
		default:
			parts, l.fixed = append(parts, all), append(l.fixed, between[i+1])
		}
	}
	for _, all := range parts {
		l.parts = append(l.parts, newPart(all))
	}
	return l, true
}

// around makes one part of all that lies between the first and the last word in which the renderings differ.
func around(renderings []string) line {
	before, after := renderings[0], renderings[0]
	for _, text := range renderings {
		for !strings.HasPrefix(text, before) {
			before = before[:len(before)-1]
		}
	}
	before = strings.TrimRightFunc(before, inWord)
	for _, text := range renderings {
		for !strings.HasSuffix(text[len(before):], after) {
			after = after[1:]
		}
	}
	after = strings.TrimLeftFunc(after, inWord)
	var middles []string
	for _, text := range renderings {
		middles = append(middles, text[len(before):len(text)-len(after)])
	}
	return line{[]string{before, after}, []*part{newPart(middles)}}
}

func inWord(r rune) bool { return r > 127 || word.MatchString(string(r)) }

func newPart(renderings []string) *part {
	otherSize := func(text string) bool { return len(text) != len(renderings[0]) }
	return &part{fresh: renderings[0], sameSize: !slices.ContainsFunc(renderings, otherSize)}
}

// bare returns a text as a single part if it is one line with no fixed word, such as a password or a UUID.
func bare(lines []line, renderings []string) ([]line, bool) {
	if len(lines) != 1 || slices.ContainsFunc(lines[0].fixed, word.MatchString) || pemBlock.MatchString(renderings[0]) {
		return lines, false
	}
	return whole(renderings), true
}

func whole(renderings []string) []line {
	return []line{{[]string{"", ""}, []*part{newPart(renderings)}}}
}

func (l line) String() string {
	return l.with(func(p *part) string { return cmp.Or(p.value, p.fresh) })
}

func (l line) fresh() string { return l.with(func(p *part) string { return p.fresh }) }

func (l line) with(value func(*part) string) string {
	text := l.fixed[0]
	for i, p := range l.parts {
		text += value(p) + l.fixed[i+1]
	}
	return text
}

func join(lines []line) string {
	var text strings.Builder
	for _, l := range lines {
		text.WriteString(l.String())
	}
	return text.String()
}

// pattern matches the line with any values for its parts, as long as they have the same sizes.
func (l line) pattern() string {
	pattern := `(?s)^`
	for i, p := range l.parts {
		pattern += regexp.QuoteMeta(l.fixed[i])
		switch {
		case pemBlock.MatchString(p.fresh):
			pattern += `(-----BEGIN .+?-----END [A-Z0-9 ]+-----)`
		case p.sameSize && len(p.fresh) <= 1000 && !strings.Contains(p.fresh, "\n"): // regexp repeats no more
			pattern += fmt.Sprintf(`([^\n]{%d})`, len(p.fresh))
		default:
			pattern += `(.+?)`
		}
	}
	return pattern + regexp.QuoteMeta(strings.TrimSuffix(l.fixed[len(l.parts)], "\n")) + `\n?$`
}

// recall gives the parts the values that they have in the previous text, where their lines are otherwise unchanged.
// It returns the previous lines that are gone.
func recall(lines []line, previous string) (gone []string) {
	gone = splitLines(previous)
	if len(lines) == 1 && strings.Contains(strings.TrimSuffix(lines[0].String(), "\n"), "\n") && len(gone) > 1 {
		gone = []string{previous} // the renderings differ in their number of lines
	}
	var open []line
	var fresh, found []string
	for _, l := range lines {
		if len(l.parts) > 0 {
			open, fresh = append(open, l), append(fresh, l.fresh())
		} else if i := slices.Index(gone, l.fixed[0]); i >= 0 {
			gone = slices.Delete(gone, i, i+1)
		}
	}
	for i, l := range open { // lines that look alike are paired in their order, if there are as many as before
		pattern := regexp.MustCompile(l.pattern())
		matching := func(texts []string) []string {
			return slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return !pattern.MatchString(text) })
		}
		old, rank := matching(gone), len(matching(fresh[:i]))
		if rank < len(old) && len(old) == len(matching(fresh)) {
			for j, value := range pattern.FindStringSubmatch(old[rank])[1:] {
				l.parts[j].value = value
			}
			found = append(found, old[rank])
		}
	}
	return slices.DeleteFunc(gone, func(text string) bool { return slices.Contains(found, text) })
}

// candidates returns what part i of a changed line may have been: the texts of its size in the lines that are gone,
// between the same two characters, which the new text does not have.
func (l line) candidates(i int, gone []string, text string) (found []string) {
	edge := func(s string) string { return strings.TrimSuffix(s, "\n") }
	left, right, size := l.fixed[i], l.fixed[i+1], len(l.parts[i].fresh)
	left, right = left[max(0, len(left)-1):], edge(right[:min(1, len(right))])
	for _, old := range gone {
		old = edge(old)
		for at := 0; at+size <= len(old); at++ {
			value := old[at : at+size]
			if old[max(0, at-1):at] == left && old[at+size:min(len(old), at+size+1)] == right &&
				!strings.ContainsAny(value, " \n") && !strings.Contains(text, value) && !slices.Contains(found, value) {
				found = append(found, value)
			}
		}
	}
	return found
}

func column[T any](rows [][]T, i int) (cells []T) {
	for _, row := range rows {
		cells = append(cells, row[i])
	}
	return cells
}

func alike(texts []string) bool {
	return !slices.ContainsFunc(texts, func(text string) bool { return text != texts[0] })
}
