package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// SetKubernetesVersion changes kubernetes.version in the file of the machine's configuration in
// which it takes effect. Everything else in that file stays, including comments.
func SetKubernetesVersion(l layout.Layout, version string) error {
	files, err := filesOf(l)
	if err != nil {
		return err
	}
	c, err := loadFiles(os.ReadFile, files, l.RootFlag())
	if err != nil || c.Kubernetes.Version == version {
		return err
	}
	for _, file := range slices.Backward(files) { // the last file with a value takes precedence
		before, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		after, sets, err := withVersion(string(before), version)
		if err == nil && !sets && file != l.ConfigFile() {
			continue
		}
		if err == nil {
			err = replace(files, file, []byte(after), version)
		}
		if err != nil {
			return fmt.Errorf("write kubernetes.version: %s into %s: %w", version, file, err)
		}
		return nil
	}
	return nil
}

// replace writes one of the configuration's files if the resulting configuration has the version.
// It checks that first, because running programs read the files.
func replace(files []string, file string, text []byte, version string) error {
	c, err := LoadFrom(func(name string) ([]byte, error) {
		if name == file {
			return text, nil
		}
		return os.ReadFile(name)
	}, files)
	if err != nil {
		return err
	}
	if c.Kubernetes.Version != version {
		return errors.New("it would have no effect there")
	}
	fi, err := os.Stat(file)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, text, fi.Mode().Perm())
}

// withVersion returns text with another kubernetes.version, and whether it had one.
func withVersion(text, version string) (changed string, had bool, err error) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return "", false, err
	}
	if len(doc.Content) == 0 {
		return text, false, nil
	}
	kubernetes := valueOf(doc.Content[0], "kubernetes")
	if kubernetes == nil {
		return strings.TrimRight(text, "\n") + "\nkubernetes: {version: " + version + "}\n", false, nil
	}
	if v := valueOf(kubernetes, "version"); v != nil {
		before, after := cutAt(text, v)
		_, after, found := strings.Cut(after, v.Value)
		if !found || v.Value == "" {
			return "", true, errors.New("it cannot be read there")
		}
		quote := ""
		switch v.Style {
		case yaml.DoubleQuotedStyle:
			quote = `"`
		case yaml.SingleQuotedStyle:
			quote = "'"
		}
		return before + quote + version + after, true, nil
	}
	if len(kubernetes.Content) == 0 {
		return "", false, errors.New("kubernetes is empty there")
	}
	first := kubernetes.Content[0]
	before, after := cutAt(text, first)
	if kubernetes.Style&yaml.FlowStyle != 0 {
		return before + "version: " + version + ", " + after, false, nil
	}
	return before + "version: " + version + "\n" + strings.Repeat(" ", first.Column-1) + after, false, nil
}

// valueOf returns the value of a key in a mapping; nil if it has none.
func valueOf(mapping *yaml.Node, key string) *yaml.Node {
	_, v := pairOf(mapping, key)
	return v
}

// pairOf is like valueOf, and also returns the key's own node.
func pairOf(mapping *yaml.Node, key string) (k, v *yaml.Node) {
	if mapping.Kind != yaml.MappingNode {
		return nil, nil
	}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i], mapping.Content[i+1]
		}
	}
	return nil, nil
}

// cutAt splits a text where a node begins.
func cutAt(text string, n *yaml.Node) (before, after string) {
	at := 0
	for range n.Line - 1 {
		at += strings.IndexByte(text[at:], '\n') + 1
	}
	for range n.Column - 1 {
		_, size := utf8.DecodeRuneInString(text[at:])
		at += size
	}
	return text[:at], text[at:]
}
