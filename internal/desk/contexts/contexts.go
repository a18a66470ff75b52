// Package contexts gives names to the clusters that an administrator works with. A context is a name
// and the path of a cluster.yaml, which says how to log in; one of them is the current one. They are
// kept in one file, which people may also write themselves:
//
//	current: prod
//	contexts:
//	  prod: /home/ada/prod/cluster.yaml
//	  shop-17: shops/17.yaml    # relative to this file, or to ~/
//
// The file holds no secrets, and nothing that a cluster needs: losing it loses only the names.
package contexts

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
)

// ErrNone is returned when no context is named, and none is the current one.
var ErrNone = errors.New("no context is selected")

// Context names a cluster.
type Context struct {
	Name    string `json:"name"`
	File    string `json:"file"` // its cluster.yaml, as an absolute path
	Current bool   `json:"current"`
}

// DropIns lists the files in FILE.d, which are merged over the file as on a master.
func (c Context) DropIns() []string {
	files, _ := fs.Glob(os.DirFS(c.File+".d"), "*.yaml") // the directory's name is no pattern, so this cannot fail
	for i, name := range files {
		files[i] = filepath.Join(c.File+".d", name)
	}
	return files
}

// Cluster reads the context's cluster.yaml.
func (c Context) Cluster() (*config.Cluster, error) {
	cluster, err := config.LoadFiles(c.File, c.DropIns()...)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, exitcode.Errorf(exitcode.Usage, "context %s: %s does not exist", c.Name, c.File).
			WithHint("hactl context add --force %s FILE, or hactl context rm %[1]s", c.Name)
	case err != nil:
		return nil, err
	}
	// A context is used from any directory, so a key that lies next to the file must still be found.
	anchor := func(s *config.SSH) {
		if next := filepath.Join(filepath.Dir(c.File), s.Key); s.Key != "" && !filepath.IsAbs(s.Key) && exists(next) {
			s.Key = next
		}
	}
	anchor(&cluster.SSH)
	for i := range cluster.Masters {
		anchor(&cluster.Masters[i].SSH)
	}
	for i := range cluster.Workers {
		anchor(&cluster.Workers[i].SSH)
	}
	return cluster, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// List returns all contexts, by name.
func List(getenv func(string) string) ([]Context, error) {
	f, err := read(getenv)
	if err != nil {
		return nil, err
	}
	all := make([]Context, 0, len(f.Contexts))
	for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
		all = append(all, f.context(name))
	}
	return all, nil
}

// Get returns the context with this name; for "", the current one, or ErrNone.
func Get(getenv func(string) string, name string) (Context, error) {
	f, err := read(getenv)
	if err != nil {
		return Context{}, err
	}
	switch {
	case name != "":
		return f.context(name), f.has(name)
	case f.has(f.Current) == nil:
		return f.context(f.Current), nil
	case f.Current != "":
		return Context{}, exitcode.Errorf(exitcode.Usage, "%s: current is %q, but there is no such context", Path(getenv), f.Current).
			WithHint("hactl context use NAME")
	case len(f.Contexts) == 0:
		return Context{}, exitcode.Errorf(exitcode.Usage, "%w", ErrNone).WithHint("hactl context add FILE, with the cluster's cluster.yaml")
	}
	return Context{}, exitcode.Errorf(exitcode.Usage, "%w", ErrNone).WithHint("--context NAME, or hactl context use NAME; hactl context ls lists them")
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,252}$`)

func checkName(name string) error {
	if !validName.MatchString(name) {
		return exitcode.Errorf(exitcode.Usage, "%q cannot name a context: want letters, digits and ._@-, with a letter or digit first", name)
	}
	return nil
}

// Add makes name a context for the file. The first context also becomes the current one; later ones never
// do, so that adding a cluster does not change what a command acts on. For the same reason, unless force
// is set, it refuses (exit code Refused) to take a name away from a file with entirely different masters.
func Add(getenv func(string) string, name, clusterFile string, force bool) (err error) {
	if err := checkName(name); err != nil {
		return err
	}
	next := Context{Name: name}
	if next.File, err = filepath.Abs(clusterFile); err != nil {
		return err
	}
	if fi, err := os.Stat(next.File); err == nil && !fi.Mode().IsRegular() {
		return exitcode.Errorf(exitcode.Usage, "context %s: %s is not a regular file", name, clusterFile).WithHint("hactl context add %s FILE", name)
	}
	return update(getenv, func(f *file) error {
		old := f.context(name)
		switch known := f.has(name) == nil; {
		case known && old.File == next.File:
			return nil // however the file spells it
		case known && !force && !mayReplace(old, next):
			return exitcode.Errorf(exitcode.Refused, "context %s already names another cluster, that of %s", name, old.File).
				WithHint("hactl context add NAME %s, with another name; or hactl context add --force %s %[1]s", plain.Word(next.File), name)
		case len(f.Contexts) == 0:
			f.Current = name
		}
		f.Contexts[name] = next.File
		return nil
	})
}

// mayReplace reports whether old's file is gone, or has one of next's masters.
func mayReplace(old, next Context) bool {
	if !exists(old.File) {
		return true
	}
	a, errA := old.Cluster()
	b, errB := next.Cluster()
	return errA == nil && errB == nil && slices.ContainsFunc(a.Machines(), func(m config.Machine) bool {
		// Sites often have the same private addresses, behind different jump hosts.
		return m.Master && slices.ContainsFunc(b.Machines(), func(o config.Machine) bool {
			return o.Master && o.SSH.Host == m.SSH.Host && o.SSH.Port == m.SSH.Port && o.SSH.Jump == m.SSH.Jump
		})
	})
}

// Use makes name the current context.
func Use(getenv func(string) string, name string) error {
	return update(getenv, func(f *file) error {
		f.Current = name
		return f.has(name)
	})
}

// Remove forgets a context. If it was the current one, there is none afterwards.
func Remove(getenv func(string) string, name string) error {
	err := update(getenv, func(f *file) error {
		err := f.has(name)
		delete(f.Contexts, name)
		if f.Current == name {
			f.Current = ""
		}
		return err
	})
	if err == nil {
		KnownFor(getenv, name).Forget()
	}
	return err
}
