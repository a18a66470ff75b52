package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// A document is one YAML document or JSON value of a file.
type document struct {
	file string
	line int // where it begins in the file, from 1
}

var newline = []byte("\n")

// text reads one file's content.
func (r *reader) text(file string, text []byte) {
	r.bytes += len(text)
	if r.bytes > MaxBytes {
		r.stop(file, 0, "more than %d MiB of manifests: split them into several add-ons", MaxBytes>>20)
		return
	}
	// A byte order mark is dropped, and may announce UTF-16, which PowerShell's ">" writes.
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil {
		r.unreadable(file, err)
		return
	}
	line := 0
	for l := range bytes.Lines(text) {
		line++
		if !utf8.Valid(l) || bytes.ContainsFunc(l, isControl) {
			r.fault(file, line, "is not UTF-8 text, or has a control character")
			return
		}
	}
	if start := bytes.TrimSpace(text); !bytes.HasPrefix(start, []byte("{")) || bytes.HasPrefix(start, []byte("{{")) {
		r.yamlStream(file, text)
		return
	}
	// Like kubectl, fall back to YAML, which may begin with a brace too. If both fail, JSON's error is the clearer.
	values, line, err := splitJSON(text)
	if err == nil {
		r.jsonStream(file, text, values)
		return
	}
	if _, notYAML := parseTree(bytes.SplitN(text, []byte("\n---"), 2)[0]); notYAML != nil {
		r.fault(file, line, "invalid JSON: %v", err)
		return
	}
	r.yamlStream(file, text)
}

func isControl(c rune) bool { return c < ' ' && c != '\t' && c != '\n' && c != '\r' }

// splitJSON returns where each of a sequence of JSON values ends, or an error and its line.
func splitJSON(text []byte) (ends []int, line int, err error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	for start := 0; ; start = ends[len(ends)-1] {
		var raw json.RawMessage
		err := dec.Decode(&raw)
		if errors.Is(err, io.EOF) {
			return ends, 0, nil
		}
		if err != nil {
			at := len(bytes.TrimRight(text, " \t\r\n"))
			// A Decoder's offsets leave out white space between values; Unmarshal's are exact.
			if e, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text[start:], &raw)); ok {
				at, err = min(at, start+max(int(e.Offset)-1, 0)), e
			}
			return nil, 1 + bytes.Count(text[:at], newline), err
		}
		ends = append(ends, int(dec.InputOffset()))
	}
}

func (r *reader) jsonStream(file string, text []byte, ends []int) {
	line, start := 1, 0
	for _, end := range ends {
		if r.stopped {
			return
		}
		value := bytes.TrimSpace(text[start:end])
		line += bytes.Count(text[start:end], newline)
		r.jsonDocument(document{file, line - bytes.Count(value, newline)}, value)
		start = end
	}
}

// yamlStream splits at the same lines as kubectl, so that a fault in one document does not hide those of the next.
func (r *reader) yamlStream(file string, text []byte) {
	doc := document{file, 1}
	line, start, end := 0, 0, 0
	for l := range bytes.Lines(text) {
		line++
		if rest, ok := bytes.CutPrefix(l, []byte("---")); ok {
			r.yamlDocument(doc, text[start:end])
			if r.stopped {
				return
			}
			rest = bytes.TrimSpace(rest)
			if len(rest) > 0 && rest[0] != '#' {
				r.fault(file, line, "only a comment may follow --- on its line")
			}
			doc.line, start = line+1, end+len(l)
		}
		end += len(l)
	}
	r.yamlDocument(doc, text[start:])
}
