package manifest

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"

	yamlv2 "go.yaml.in/yaml/v2"
	"go.yaml.in/yaml/v3"
	kjson "k8s.io/apimachinery/pkg/util/json"
	kyaml "sigs.k8s.io/yaml"
)

func (r *reader) jsonDocument(doc document, text []byte) {
	tree, _ := parseTree(text) // YAML rejects a few JSON escapes; faults then name the value's first line
	if tree == nil || r.sound(doc, tree) {
		r.decode(doc, tree, text)
	}
}

func (r *reader) yamlDocument(doc document, text []byte) {
	if isBlank(text) || helmPreamble.Match(text) {
		return
	}
	tree, err := parseTree(text)
	if err != nil {
		line, message := explain(text, err)
		r.fault(doc.file, doc.line+line-1, "%s", message)
		return
	}
	if tree == nil || !r.sound(doc, tree) {
		return
	}
	converted, err := kyaml.YAMLToJSON(text)
	if err != nil {
		message := strings.TrimPrefix(err.Error(), "yaml: ")
		if strings.HasPrefix(message, "unsupported map key") { // the rest quotes the value, which may be secret
			message = "a key is not a string"
		}
		r.fault(doc.file, doc.lineOf(tree, ""), "invalid YAML: %s", message)
		return
	}
	r.decode(doc, tree, converted)
}

func (r *reader) decode(doc document, tree *yaml.Node, text []byte) {
	var value any
	if err := kjson.Unmarshal(text, &value); err != nil {
		r.fault(doc.file, doc.lineOf(tree, ""), "%v", err)
	} else if value != nil {
		r.value(doc, tree, value)
	}
}

// helmPreamble matches what helm template prints before the manifests of a chart from an OCI registry.
var helmPreamble = regexp.MustCompile(`^(\s*Pulled: \S+\s+Digest: \S+)+\s*$`)

// isBlank reports whether a text has only comments and white space.
func isBlank(text []byte) bool {
	for l := range bytes.FieldsFuncSeq(text, func(c rune) bool { return strings.ContainsRune("\n\r\u0085\u2028\u2029", c) }) {
		l = bytes.TrimSpace(l)
		if len(l) > 0 && l[0] != '#' {
			return false
		}
	}
	return true
}

// parseTree returns the root of a text that is one YAML document; nil if it has none.
func parseTree(text []byte) (*yaml.Node, error) {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	var first, second yaml.Node
	if err := dec.Decode(&first); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	switch err := dec.Decode(&second); {
	case errors.Is(err, io.EOF):
		return first.Content[0], nil
	case err != nil:
		return nil, err
	default: // kubectl would ignore it
		return nil, errors.New("documents must be separated by --- and line feeds")
	}
}

var (
	syntaxError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)
	// The libraries count lines from 0 in their parsers' errors, and from 1 in their scanners'.
	parserError   = regexp.MustCompile(`^did not find expected (key|node|<doc|'-'|',')`)
	unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced`)
)

// explain returns the line of a syntax error in text, from 1, and its message.
func explain(text []byte, err error) (line int, message string) {
	m := syntaxError.FindStringSubmatch(err.Error())
	// Version 3 names the line where the enclosing construct begins, which helps if its end is missing. Otherwise
	// version 2 is closer: it names the line of the offending token.
	if !strings.Contains(m[2], "end of stream") && !strings.Contains(m[2], "could not find expected ':'") {
		if err := yamlv2.Unmarshal(text, &struct{}{}); err != nil && strings.HasPrefix(err.Error(), "yaml: line ") {
			m = syntaxError.FindStringSubmatch(err.Error())
		}
	}
	line, _ = strconv.Atoi(m[1])
	message = m[2]
	if parserError.MatchString(message) {
		line++
	}
	if anchor := unknownAnchor.FindStringSubmatch(message); anchor != nil {
		before, _, _ := bytes.Cut(text, []byte("*"+anchor[1]))
		line = 1 + bytes.Count(before, newline)
	}
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	line = min(max(line, 1), len(lines))
	for i, l := range lines[:line] {
		l = strings.TrimLeft(l, " ")
		atEdge := i == 0 || i == line-1
		switch {
		case hasOddIndent(l), strings.Contains(l, ":\u00a0"):
			return i + 1, oddIndent
		case strings.HasPrefix(l, "```") && atEdge:
			return i + 1, "a Markdown fence: delete the lines with ```"
		case strings.HasPrefix(l, "//") && i == 0:
			return i + 1, "neither YAML nor JSON has // comments"
		}
	}
	switch l := strings.TrimLeft(lines[line-1], " "); {
	case strings.HasPrefix(l, "\t"):
		return line, "a tab in the indentation: YAML needs spaces"
	case strings.Contains(l, "{{"):
		return line, unrendered
	case strings.Contains(message, "<document start>"):
		return line, "invalid YAML: text after the end of a document: check the indentation, or add a line with ---"
	}
	return line, "invalid YAML: " + message
}

const (
	unrendered = "a template that was not rendered: save the output of helm template and name that file, or quote the value"
	oddIndent  = "no-break spaces, as in text copied from a web page: write plain spaces"
)

func hasOddIndent(line string) bool {
	return strings.IndexAny(strings.TrimLeft(line, " "), "\u00a0\u2007\u202f\u3000\u200b") == 0
}
