package local

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// LoadConfig reads the configuration in file as it will be once it is installed: with the
// drop-ins of this machine and those in the directory FILE.d. If it names no version of Kubernetes, a master keeps
// the one that it has. Another machine takes the default if it has that, and else what is installed.
func LoadConfig(file string, l layout.Layout) (*config.Cluster, error) {
	from, err := DropIns(file, l)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, name := range slices.Sorted(maps.Keys(from)) {
		files = append(files, from[name])
	}
	c, err := config.LoadOn(l, file, files...)
	if err != nil {
		return nil, err
	}
	bin, managed := preflight.KubeBin(l, c, etcddata.MayHaveIntent(l.State()))
	if managed && !config.NamesVersion(append([]string{file}, files...)...) {
		if v := installedVersion(context.Background(), bin, c.Kubernetes.Version); config.Supported(v) { // each binary has a deadline
			c.Kubernetes.Version = v
		}
	}
	return c, nil
}

// DropIns returns the files that the directory of drop-ins will contain, by name: the existing ones,
// replaced by those from FILE.d, beside the given file.
func DropIns(file string, l layout.Layout) (from map[string]string, err error) {
	from = map[string]string{}
	dirs := []string{l.ConfigDropIns()}
	if !ondisk.Same(file, l.ConfigFile()) {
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

// installedVersion returns the version of the binaries that a machine would best run; empty: it has
// none, or a mixture.
func installedVersion(ctx context.Context, bin binaries.Bin, preferred string) string {
	dir := bin.Dir
	if !bin.Member {
		dir = bin.Source(ctx, preferred)
	}
	found := binaries.Look(ctx, dir)
	if len(found.Programs) == 0 && !bin.Member {
		found = binaries.Look(ctx, cmp.Or(bin.Newest(ctx), dir))
	}
	version := ""
	for _, p := range found.Programs { // kubectl may be missing, or of another release
		if p.Name == "kubectl" {
			continue
		}
		if version != "" && p.Version != version {
			return ""
		}
		version = p.Version
	}
	return version
}
