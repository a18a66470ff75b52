package master

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Layers are sources of which the first one that has a file provides it.
type Layers []FileSource

// Read implements FileSource.
func (l Layers) Read(path string) ([]byte, bool) {
	for _, source := range l {
		if data, ok := source.Read(path); ok {
			return data, true
		}
	}
	return nil, false
}

// List implements FileSource.
func (l Layers) List(dir string) (paths []string) {
	for _, source := range l {
		paths = append(paths, source.List(dir)...)
	}
	return paths
}

// ConfigIn returns the configuration among a backup's files, with its drop-ins. writtenBy is the
// version of Kubernetes in the backup's manifest.
func ConfigIn(files Archived, writtenBy string) (*config.Cluster, error) {
	var l layout.Layout
	dropIns := slices.DeleteFunc(files.List(l.ConfigDropIns()), func(path string) bool { return filepath.Ext(path) != ".yaml" })
	c, err := config.LoadAsRun(func(path string) ([]byte, error) {
		if data, ok := files.Read(path); ok {
			return data, nil
		}
		return nil, fmt.Errorf("it has no %s", path)
	}, append([]string{l.ConfigFile()}, dropIns...), writtenBy)
	if err != nil {
		return nil, fmt.Errorf("the backup's configuration: %w", err)
	}
	return c, nil
}

// Relocate copies the files that c names to the same paths below l's root. It returns a copy of c
// whose API server reads nothing else: the paths in its flags, and in the files, lead there. It leaves
// the shared secrets below l as they are: those in from may have been rotated since.
func Relocate(c *config.Cluster, from FileSource, l layout.Layout) (*config.Cluster, error) {
	move := func(path string) string {
		if path == "" {
			return ""
		}
		return l.Under(filepath.Join("/", path))
	}
	for _, r := range References(c, from) {
		text, ok := from.Read(r.Path)
		if !ok || slices.Contains(secretFiles(), relative(r.Path)) {
			continue
		}
		doc := editPaths(r.Path, text, func(_, path string) string { return move(path) })
		var err error
		if doc != nil {
			text, err = json.Marshal(doc) // which is YAML, too
		}
		if err == nil {
			err = atomicfile.MkdirWrite(move(r.Path), text, 0o600, 0o700)
		}
		if err != nil {
			return nil, err
		}
	}
	moved := *c
	a := &moved.APIServer
	for _, path := range []*string{&a.ABACPolicyFile, &a.TokenAuthFile, &a.AuthenticationFile, &a.AuthorizationFile} {
		*path = move(*path)
	}
	if a.OIDC != nil {
		a.OIDC = new(*a.OIDC)
		a.OIDC.CAFile = move(a.OIDC.CAFile)
	}
	a.ExtraArgs = map[string]string{}
	for flag, value := range c.APIServer.ExtraArgs {
		a.ExtraArgs[flag] = editFlag(flag, value, move)
	}
	return &moved, nil
}
