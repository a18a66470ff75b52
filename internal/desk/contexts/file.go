package contexts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/lenient"
)

// Path returns the file that holds the contexts; empty: the user has no home directory.
func Path(getenv func(string) string) string {
	switch {
	case getenv("HACTL_CONTEXTS") != "":
		return getenv("HACTL_CONTEXTS")
	case filepath.IsAbs(getenv("XDG_CONFIG_HOME")):
		return filepath.Join(getenv("XDG_CONFIG_HOME"), "hactl", "contexts.yaml")
	case getenv("HOME") != "":
		return filepath.Join(getenv("HOME"), ".config", "hactl", "contexts.yaml")
	}
	return ""
}

// file is the content of Path.
type file struct {
	Current  string            `yaml:"current,omitempty"`
	Contexts map[string]string `yaml:"contexts"`

	dir, home string // of the file, and of the user
}

func (f *file) context(name string) Context {
	path := f.Contexts[name]
	if below, ok := strings.CutPrefix(path, "~/"); ok && f.home != "" {
		path = filepath.Join(f.home, below)
	} else if !filepath.IsAbs(path) {
		path = filepath.Join(f.dir, path)
	}
	return Context{Name: name, File: path, Current: name == f.Current}
}

func (f *file) has(name string) error {
	if _, ok := f.Contexts[name]; !ok {
		return exitcode.Errorf(exitcode.Usage, "there is no context %q", name).WithHint("hactl context ls")
	}
	return nil
}

// read needs no lock, since the file is replaced atomically. A missing file has no contexts.
func read(getenv func(string) string) (*file, error) {
	path := Path(getenv)
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the contexts: %w", err)
	}
	f := &file{home: getenv("HOME")}
	if f.dir, err = filepath.Abs(filepath.Dir(path)); err != nil {
		return nil, err
	}
	dec := yaml.NewDecoder(strings.NewReader(lenient.Text(data)))
	dec.KnownFields(true)
	for err = dec.Decode(f); err == nil; {
		var more any
		if err = dec.Decode(&more); more != nil {
			err = errors.New("it has a second document, after ---") // which a change would drop
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	for name, to := range f.Contexts {
		err = errors.Join(err, checkName(name))
		if to == "" {
			err = errors.Join(err, fmt.Errorf("context %q names no file", name))
		}
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%s: %w", path, err).WithHint("correct or delete it; docs/fleet.md shows its form")
	}
	if f.Contexts == nil {
		f.Contexts = map[string]string{}
	}
	return f, nil
}

// update changes the file, unless change fails or changes nothing. It locks the directory, because the
// file itself is replaced.
func update(getenv func(string) string, change func(*file) error) error {
	path := Path(getenv)
	if path == "" {
		return exitcode.Errorf(exitcode.Usage, "there is no directory for the contexts: HOME is not set").WithHint("HACTL_CONTEXTS=FILE")
	}
	target := path
	if resolved, err := filepath.EvalSymlinks(path); err == nil { // a link into a repository of dotfiles stays a link
		target = resolved
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return fmt.Errorf("write the contexts: %w", err)
	}
	dir, err := os.Open(filepath.Dir(target))
	if err != nil {
		return fmt.Errorf("write the contexts: %w", err)
	}
	defer flock.Release(dir)
	if err := flock.Lock(dir); err != nil {
		return fmt.Errorf("lock %s: %w", dir.Name(), err)
	}
	f, err := read(getenv)
	if err != nil {
		return err
	}
	current, before := f.Current, maps.Clone(f.Contexts)
	if err := change(f); err != nil {
		return err
	}
	if current == f.Current && maps.Equal(before, f.Contexts) {
		return nil
	}
	var text bytes.Buffer
	enc := yaml.NewEncoder(&text)
	enc.SetIndent(2)
	if err := errors.Join(enc.Encode(f), enc.Close()); err != nil {
		return err
	}
	return atomicfile.Write(target, text.Bytes(), 0o644)
}
