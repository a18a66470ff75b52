package support

import (
	"bytes"
	"regexp"
	"slices"
)

// named matches the last part of a name that people give to secrets, apart from tokens.
const named = `(?:(?:\b|_)(?:pass|sig)|password|passwd|passphrase|pwd|secret|credential|signature|` +
	`(?:api|app|access|account|auth|client|encryption|gossip|license|master|private|recovery|secret|session|shared|signing)[_.-]?key(?:[_-]?(?:base|data))?)s?`

const (
	// assigned stands between a name and its value in flags, variables, INI, YAML, JSON, and JSON
	// in a string.
	assigned = `\\?["']?[ \t]*(?:=>|[=:])\s*`
	// value is a text in quotes, or a word.
	value = `(\\"[^"\n]+\\"|"(?:[^"\\\n]|\\.)+"|'[^'\n]+'|\\?["']?[^\s"'\\,;]+)`
)

// A secretPattern is a kind of text that looks like a secret. The pattern's first group is kept, and its
// second is the secret.
type secretPattern struct {
	pattern *regexp.Regexp
	// words are in lower case. One of them is on the line on which a match begins; nil: not
	// necessarily. Searching for them is much faster than for the pattern.
	words []string
	// harmless matches values that are kept; nil: none is.
	harmless *regexp.Regexp
}

const filePath = `/(?:etc|var|run|opt|usr|home|root|srv|mnt|tmp)/.*|/.*/.*\.[a-z]{3,4}`

func harmless(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`^\\?["']?(?:` + pattern + `)\\?["']?$`)
}

var secretWords = []string{"pass", "pwd", "sig", "secret", "credential", "key", "token"}

var secretPatterns = []secretPattern{
	{pattern: regexp.MustCompile(`(?s)()(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|$))`)},
	{pattern: regexp.MustCompile(`()(hactl(?:-worker)?1\.[A-Za-z0-9._-]+)`), words: []string{"hactl1.", "hactl-worker1."}},
	{pattern: regexp.MustCompile(`()\b([a-z0-9]{6}\.[a-z0-9]{16})\b`)}, // a bootstrap token
	{pattern: regexp.MustCompile(`(?i)()(AGE-SECRET-KEY-[A-Z0-9]+)`), words: []string{"age-secret-key-"}},
	{pattern: regexp.MustCompile(`()\b(eyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*)`), words: []string{"eyj"}}, // a service account's token
	{pattern: regexp.MustCompile(`(?i)(\b(?:bearer|basic) +)([A-Za-z0-9+/=._~-]{8,})`), words: []string{"bearer ", "basic "}},
	{pattern: regexp.MustCompile(`(://)([^/\s"]+@)`), words: []string{"@"}}, // a URL's user and password, or token
	{regexp.MustCompile(`(?i)(` + named + assigned + `)` + value), secretWords, harmless(filePath + `|true|false`)},
	{regexp.MustCompile(`(?i)(tokens?` + assigned + `)` + value), []string{"token"}, harmless(filePath + `|[0-9]+[)}\]]*|.{0,7}`)}, // a fencing token is a number
	{ // --name value, also in a list of arguments
		regexp.MustCompile(`(?i)(\B--?[a-z0-9_-]*(?:` + named + `|token)["']?(?:,\s*|\s+)(?:- +)?)` + `("[^"\n]+"|'[^'\n]+'|[^\s"'\\,;-][^\s"'\\,;]*)`),
		secretWords, harmless(filePath),
	},
}

// remove returns text without what has this look.
func (l secretPattern) remove(text []byte) []byte {
	if l.words == nil {
		return l.replace(text)
	}
	out := make([]byte, 0, len(text))
	var passage []byte // lines with one of the words, and the next one, which may have the value
	for line := range bytes.Lines(text) {
		lower := bytes.ToLower(line)
		switch {
		case slices.ContainsFunc(l.words, func(w string) bool { return bytes.Contains(lower, []byte(w)) }):
			passage = append(passage, line...)
		case len(passage) > 0:
			out, passage = append(out, l.replace(append(passage, line...))...), passage[:0]
		default:
			out = append(out, line...)
		}
	}
	return append(out, l.replace(passage)...)
}

// replace replaces the secrets in text, and keeps the quotes around them.
func (l secretPattern) replace(text []byte) (out []byte) {
	done := 0
	for _, at := range l.pattern.FindAllSubmatchIndex(text, -1) {
		from, to := at[4], at[5]
		if l.harmless != nil && l.harmless.Match(text[from:to]) {
			continue
		}
		from = to - len(bytes.TrimLeft(text[from:to], `\"'`))
		to = from + len(bytes.TrimRight(text[from:to], `\"'`))
		out, done = append(append(out, text[done:from]...), Removed...), to
	}
	return append(out, text[done:]...)
}
