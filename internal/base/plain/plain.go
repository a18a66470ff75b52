// Package plain prints text from other machines safely. Names, reasons and errors may contain
// escape codes that control a terminal, line breaks that fake a row of a table, or marks that
// change the reading direction.
//
// Every table is printed with Table, and foreign text in sentences with Text. JSON and YAML are
// for programs and leave nothing out: quoting keeps each value in its place, but does not stop
// every terminal code.
package plain

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode"
)

// Text returns s as one line of printable characters. It replaces all others, and repeated
// spaces, by a single space, since two spaces separate the columns of a table.
func Text(s string) string {
	s = strings.ToValidUTF8(s, "\ufffd")
	if s == "" || !strings.ContainsFunc(s, func(r rune) bool { return !shown(r) || r == ' ' }) {
		return s
	}
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return !shown(r) || r == ' ' }), " ")
}

// OrDash is like Text, but returns "-" for an empty text.
func OrDash(s string) string { return cmp.Or(Text(s), "-") }

// Line is like Text, but keeps repeated spaces.
func Line(s string) string {
	return strings.Map(func(r rune) rune {
		if shown(r) {
			return r
		}
		return ' '
	}, s)
}

// shown reports whether a terminal just displays r.
func shown(r rune) bool {
	switch r {
	case 0x115F, 0x1160, 0x3164, 0xFFA0, 0x2800: // letters and a symbol that are blank
		return false
	}
	return unicode.IsPrint(r)
}

// Rows collects the rows of a table.
type Rows [][]string

// Add appends a row.
func (r *Rows) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = fmt.Sprint(c)
	}
	*r = append(*r, row)
}

// Table writes rows in aligned columns, two spaces apart. The first row is the header.
func Table(w io.Writer, rows [][]string) error {
	clean := make([][]string, len(rows))
	var widths []int
	for i, row := range rows {
		clean[i] = make([]string, len(row))
		for k, cell := range row {
			clean[i][k] = Text(cell)
			if k == len(widths) {
				widths = append(widths, 0)
			}
			widths[k] = max(widths[k], width(clean[i][k]))
		}
	}
	var b strings.Builder
	for _, row := range clean {
		line, missing := "", 0
		for k, cell := range row {
			line += strings.Repeat(" ", missing) + cell
			missing = widths[k] - width(cell) + 2
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// wide are the characters that take up two columns.
var wide = []*unicode.RangeTable{unicode.Han, unicode.Hangul, unicode.Hiragana, unicode.Katakana, {
	R16: []unicode.Range16{{Lo: 0x3001, Hi: 0x303E, Stride: 1}, {Lo: 0xFF01, Hi: 0xFF60, Stride: 1}, {Lo: 0xFFE0, Hi: 0xFFE6, Stride: 1}},
	R32: []unicode.Range32{{Lo: 0x1F300, Hi: 0x1F64F, Stride: 1}, {Lo: 0x1F900, Hi: 0x1F9FF, Stride: 1}},
}}

// width is the number of terminal columns that s takes up.
func width(s string) int {
	n := 0
	for _, r := range s {
		narrowForm := r >= 0xFF61 && r <= 0xFFDC
		switch {
		case unicode.In(r, unicode.Mn, unicode.Me):
		case unicode.In(r, wide...) && !narrowForm:
			n += 2
		default:
			n++
		}
	}
	return n
}

// Messages returns a writer for messages on a terminal. It keeps line breaks, and replaces
// characters that control the terminal by spaces.
func Messages(w io.Writer) io.Writer { return messages{w} }

// Raw returns the writer below Messages, for hactl's own terminal codes; any other w as it is.
func Raw(w io.Writer) io.Writer {
	if m, ok := w.(messages); ok {
		return m.w
	}
	return w
}

type messages struct{ w io.Writer }

// Write writes p, which must not end within a character.
func (m messages) Write(p []byte) (int, error) {
	lines := strings.Split(string(p), "\n")
	for i, l := range lines {
		lines[i] = Line(l)
	}
	if _, err := io.WriteString(m.w, strings.Join(lines, "\n")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Word returns s as one word of a shell command, to be copied.
func Word(s string) string {
	if s == "" || strings.ContainsAny(s, " \t\n'\"\\$`&;|<>()*?[]{}~#!") {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	return s
}
