package systemd

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// quote writes s as one word of a unit file's value, so that nothing in it is interpreted as a
// quote, an escape or a specifier. With command, which is for ExecStart=, it also escapes dollar
// signs, which have no meaning elsewhere.
func quote(s string, command bool) (string, error) {
	if !utf8.ValidString(s) {
		return "", fmt.Errorf("%q is not UTF-8", s)
	}
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '%':
			b.WriteString("%%")
		case r == '$' && command:
			b.WriteString("$$")
		case unicode.IsControl(r):
			return "", fmt.Errorf("%q has a control character", s)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String(), nil
}

// word quotes s only if necessary, so that units are easy to read.
func word(s string, command bool) (string, error) {
	q, err := quote(s, command)
	if err != nil {
		return "", err
	}
	plain := func(r rune) bool {
		harmless := unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("-_=./:@,+%$?&*[]", r)
		return r < utf8.RuneSelf && harmless
	}
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !plain(r) }) {
		return q[1 : len(q)-1], nil
	}
	return q, nil
}

// words writes values, each as one word.
func (r *renderer) words(key string, command bool, values ...string) {
	var quoted []string
	for _, s := range values {
		w, err := word(s, command)
		if err != nil {
			r.fault("%s: %w", key, err)
			return
		}
		quoted = append(quoted, w)
	}
	r.set(key, strings.Join(quoted, " "))
}

// text writes s as the rest of a line of text, such as a description.
func (r *renderer) text(key, s string) {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) || strings.HasSuffix(s, `\`) {
		r.fault("%s: %q does not fit into one line", key, s)
		return
	}
	r.set(key, strings.ReplaceAll(s, "%", "%%"))
}
