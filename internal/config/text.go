package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// blame looks for common causes of a syntax error that editors, web pages and habits add to a
// file, and for which the YAML parser's own message is misleading. It returns the line, from 1,
// and what is wrong; nil: it is something else. parsed says whether the file is YAML.
func blame(data []byte, parsed bool) (line int, err error) {
	if bytes.HasPrefix(data, []byte{0xff, 0xfe}) || bytes.HasPrefix(data, []byte{0xfe, 0xff}) {
		return 0, nil // UTF-16, which YAML allows
	}
	var odd []int
	for i, raw := range bytes.Split(data, []byte("\n")) {
		text := strings.TrimRight(string(raw), "\r")
		switch address := withPort.FindStringSubmatch(text); {
		case !utf8.Valid(raw):
			return i + 1, errors.New("not UTF-8, as a letter with an accent shows: save the file in UTF-8")
		case oddSpace(text):
			odd = append(odd, i+1)
		case parsed:
		case strings.HasPrefix(text, "```"):
			return i + 1, errors.New("a Markdown fence: delete the lines with ```")
		case tabbed.MatchString(text):
			return i + 1, errors.New("a tab in the indentation; YAML wants spaces")
		case address != nil:
			return i + 1, fmt.Errorf("an address with a port, %s: write the address alone, without brackets: %s", address[1], address[2])
		}
	}
	if odd == nil {
		return 0, nil
	}
	where := "here"
	if n := len(odd); n > 1 {
		where = fmt.Sprintf("in %d lines from here to line %d", n, odd[n-1])
	}
	return odd[0], fmt.Errorf("no-break spaces %s, as in text copied from a web page: write plain spaces", where)
}

// ExplainSyntax returns the cause of the YAML parser's err for data, if that is a common one; otherwise err.
func ExplainSyntax(data []byte, err error) error {
	if line, cause := blame(data, false); cause != nil {
		return fmt.Errorf("line %d: %w", line, cause)
	}
	return err
}

var (
	tabbed   = regexp.MustCompile(`^ *\t\s*[^\s#]`)
	withPort = regexp.MustCompile(`\b(?:host|address): *(\[([0-9A-Fa-f:.]+)\]:[0-9]+)`)
)

// notSpaces look like a space, or like nothing, but are not spaces in YAML.
const notSpaces = "\u00a0\u2007\u202f\u3000\u200b"

// oddSpace reports whether a line has one of notSpaces outside quotes and comments.
func oddSpace(line string) bool {
	i := strings.IndexAny(line, notSpaces)
	if i < 0 {
		return false
	}
	before := line[:i]
	comment := strings.HasPrefix(strings.TrimSpace(before), "#") || strings.Contains(before, " #")
	quoted := strings.Count(before, `"`)%2 == 1 || strings.Count(before, "'")%2 == 1
	return !comment && !quoted
}
