package local

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/journal"
)

// KubeDirs are the directories of Kubernetes' binaries on a machine, as one user sees them. Package binaries fills them.
type KubeDirs struct {
	Cluster    *config.Cluster // the machine's configuration, or the defaults
	Configured bool            // it has a cluster.yaml

	layout layout.Layout
	getenv func(string) string
}

// ReadKubeDirs reads the machine's configuration, if it has one.
func ReadKubeDirs(l layout.Layout, getenv func(string) string) (KubeDirs, error) {
	cluster, err := config.Load(l)
	if errors.Is(err, fs.ErrNotExist) {
		return KubeDirs{Cluster: config.Default(), layout: l, getenv: getenv}, nil
	}
	return KubeDirs{Cluster: cluster, Configured: true, layout: l, getenv: getenv}, err
}

// Complete fills in the version and the directory that the user left out, and checks the request. On a
// master or spare, the binaries go beside those in use instead of replacing them.
func (k KubeDirs) Complete(o binaries.Request) (_ binaries.Request, err error) {
	kube, l := k.Cluster.Kubernetes, k.layout
	downloads := o.From == "" || o.Remote()
	if o.Version == "" && downloads {
		o.Version = kube.Version
	}
	switch {
	case o.To != "":
		o.To, err = filepath.Abs(o.To)
	case l.Root != "" || os.Geteuid() == 0: // whoever names a root can write below it
		o.To, err = k.masters()
	default:
		o.To, err = filepath.Abs(userKubeDir(k.getenv))
	}
	if err != nil {
		return o, err
	}
	if err := o.Check(); err != nil {
		return o, err
	}
	o.ByVersion = k.Configured && sameDir(o.To, kube.BinDir) && isMasterOrSpare(l)
	return o, nil
}

func isMasterOrSpare(l layout.Layout) bool {
	return etcddata.MayHaveIntent(l.State()) || journal.ReadSpare(l) != nil
}

// KubeDir is one directory of `kube ls -o json`: a contract.
type KubeDir struct {
	binaries.Directory
	UsedBy []string `json:"usedBy"` // bootstrap, dev
}

// List returns the masters' directory, and the other known ones that have binaries. hactl is the
// path of this binary.
func (k KubeDirs) List(ctx context.Context, hactl string) ([]KubeDir, error) {
	masters, err := k.masters()
	if err != nil {
		return nil, err
	}
	dev, binDir := DevKubeDir(hactl, k.getenv), k.Cluster.Kubernetes.BinDir
	dirs := []string{masters, dev, bundledKubeDir(hactl), userKubeDir(k.getenv)}
	if k.Configured { // the master runs the binaries that cluster.yaml names, even outside the root
		dirs = slices.Insert(dirs, 0, binDir)
	}
	for _, version := range binaries.Versions(dirs[0]) {
		dirs = append(dirs, binaries.Kept(dirs[0], version))
	}
	found := []KubeDir{}
	for i, dir := range dirs {
		if slices.ContainsFunc(found, func(e KubeDir) bool { return e.Path == dir }) {
			continue
		}
		e := KubeDir{Directory: binaries.Look(ctx, dir), UsedBy: []string{}}
		if dir == binDir {
			e.UsedBy = append(e.UsedBy, "bootstrap")
		}
		if dir == dev {
			e.UsedBy = append(e.UsedBy, "dev")
		}
		if len(e.Programs) > 0 || i == 0 {
			found = append(found, e)
		}
	}
	return found, nil
}

// DevKubeDir is the directory from which `dev up` takes Kubernetes' binaries. It is the first one that has
// them: the directory kube beside hactl, then the user's own, then the masters'.
func DevKubeDir(hactl string, getenv func(string) string) string {
	masters := config.Default().Kubernetes
	dirs := []string{bundledKubeDir(hactl), userKubeDir(getenv), masters.BinDir, binaries.Kept(masters.BinDir, masters.Version),
		binaries.Kept(masters.BinDir, config.DefaultV1().Kubernetes.Version)}
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "kube-apiserver")); err == nil {
			return dir
		}
	}
	return dirs[0]
}

// masters is the directory of the masters' binaries: kubernetes.binDir, always below the root.
func (k KubeDirs) masters() (string, error) {
	dir := k.Cluster.Kubernetes.BinDir
	if k.layout.Root == "" {
		return dir, nil
	}
	root, err := filepath.Abs(k.layout.Root)
	if err != nil {
		return "", err
	}
	if inside, err := filepath.Rel(root, dir); err == nil && filepath.IsLocal(inside) {
		return dir, nil
	}
	return layout.Layout{Root: root}.Under(dir), nil
}

func bundledKubeDir(hactl string) string { return filepath.Join(filepath.Dir(hactl), "kube") }

// userKubeDir is where users other than root keep Kubernetes' binaries (XDG base directories).
func userKubeDir(getenv func(string) string) string {
	data := cmp.Or(getenv("XDG_DATA_HOME"), filepath.Join(getenv("HOME"), ".local", "share"))
	return filepath.Join(data, "hactl", "kube")
}

// sameDir reports whether two paths name one directory, which need not exist.
func sameDir(a, b string) bool {
	return filepath.Clean(a) == filepath.Clean(b) || ondisk.Same(a, b)
}
