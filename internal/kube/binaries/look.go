package binaries

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Directory describes Kubernetes' binaries in a directory.
type Directory struct {
	Path     string   `json:"folder"`
	Programs []Binary `json:"programs"` // those that exist
	Missing  []string `json:"missing"`
}

// Binary is one of the binaries in a Directory.
type Binary struct {
	Name    string `json:"name"`
	Version string `json:"version"` // as it reports it; empty: see problem
	Problem string `json:"problem"`
}

// Version returns the version that all binaries of a complete directory have; empty if there is
// none.
func (f Directory) Version() string {
	if len(f.Missing) > 0 || len(f.Programs) == 0 {
		return ""
	}
	for _, p := range f.Programs {
		if p.Version != f.Programs[0].Version {
			return ""
		}
	}
	return f.Programs[0].Version
}

// Look asks the binaries in dir for their versions.
func Look(ctx context.Context, dir string) Directory {
	f := Directory{Path: dir, Programs: []Binary{}, Missing: []string{}}
	for _, name := range masterPrograms {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			f.Missing = append(f.Missing, name)
			continue
		}
		found := Binary{Name: name}
		version, err := Component(name).version(ctx, path)
		if err != nil {
			found.Problem = err.Error()
		}
		found.Version = version
		f.Programs = append(f.Programs, found)
	}
	return f
}
