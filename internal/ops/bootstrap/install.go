package bootstrap

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/config/networks"
)

// dropIns are the files that the directory of drop-ins will contain, by name: the existing ones,
// replaced by those from FILE.d, beside the given file.
func dropIns(file string, l layout.Layout) (from map[string]string, err error) {
	from = map[string]string{}
	dirs := []string{l.ConfigDropIns()}
	if !same(file, l.ConfigFile()) {
		dirs = append(dirs, file+".d")
	}
	for _, dir := range dirs {
		files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "--config %s: %w", file, err)
		}
		for _, f := range files {
			from[filepath.Base(f)] = f
		}
	}
	return from, nil
}

// LoadConfig reads the configuration in file as it will be once it is installed: with the
// drop-ins of this machine and those in the directory FILE.d.
func LoadConfig(file string, l layout.Layout) (*config.Cluster, error) {
	from, err := dropIns(file, l)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, name := range slices.Sorted(maps.Keys(from)) {
		files = append(files, from[name])
	}
	return loadFor(l, file, files...)
}

// installConfig copies the configuration to the place where every part reads it.
func (r *run) installConfig(context.Context) (string, error) {
	note := "cluster " + r.cluster.Name + ", this is " + r.self.Name
	if err := networks.Record(r.cfg.Layout, r.cluster); err != nil { // preflight has accepted them
		return "", err
	}
	place := r.cfg.Layout.ConfigFile()
	if same(r.cfg.File, place) {
		return note, nil
	}
	from, err := dropIns(r.cfg.File, r.cfg.Layout)
	if err != nil {
		return "", err
	}
	for name, file := range from {
		if err := r.installFile(file, filepath.Join(r.cfg.Layout.ConfigDropIns(), name)); err != nil {
			return "", err
		}
	}
	return note + "; " + r.cfg.File + " installed as " + place, r.installFile(r.cfg.File, place)
}

// installFile copies a configuration file, and keeps the one that it replaces.
func (r *run) installFile(from, to string) error {
	if same(from, to) {
		return nil
	}
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if r.cfg.Restore == nil { // a restore makes its own copies
		kept, err := atomicfile.KeepIfOther(to, text)
		if err != nil {
			return err
		}
		if kept != "" {
			r.Say("the previous %s is kept as %s", to, kept)
		}
	}
	return atomicfile.Write(to, text, 0o644)
}

func same(a, b string) bool {
	fa, err := os.Stat(a)
	if err != nil {
		return false
	}
	fb, err := os.Stat(b)
	return err == nil && os.SameFile(fa, fb)
}
