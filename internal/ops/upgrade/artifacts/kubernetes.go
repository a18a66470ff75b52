package artifacts

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// KubeStore stores Kubernetes' binaries in the directory that keeps them by version.
type KubeStore struct {
	Dir    string          // with the binaries in use
	Store  *binaries.Store // checks and copies them
	Others Peers
}

// NewKubeStore returns the store in dir, which is kubernetes.binDir. It reports copies to progress.
func NewKubeStore(dir string, others Peers, progress io.Writer) KubeStore {
	return KubeStore{dir, binaries.New(binaries.Config{Name: "hactl", Stderr: progress}), others}
}

// Keep copies the binaries of a version from a directory into the store, and returns their SHA-256,
// by name.
func (l KubeStore) Keep(ctx context.Context, version, from string) (map[string]string, error) {
	kept := binaries.Kept(l.Dir, version)
	if from != kept {
		if _, err := l.Store.Get(ctx, binaries.Request{From: from, To: kept}); err != nil {
			return nil, err
		}
	}
	return binaries.Sums(kept)
}

// Gather makes sure that all binaries of a version are stored. It copies the ones in use on this
// master, or gets them from another one. sums has their SHA-256 by name; nil: it is enough that
// they report that version.
func (l KubeStore) Gather(ctx context.Context, version string, sums map[string]string) error {
	kept := binaries.Kept(l.Dir, version)
	if sums == nil {
		if binaries.Look(ctx, kept).Version() == version {
			return nil
		}
		if binaries.Look(ctx, l.Dir).Version() == version {
			return l.take(ctx, l.Dir, version)
		}
	} else if have, err := binaries.Sums(kept); err == nil && maps.Equal(have, sums) {
		return nil
	}
	if err := mounts.RemoveMatching(l.Dir, ".fetched-[0-9]*"); err != nil { // left by a process that was killed
		return err
	}
	none := fmt.Errorf("no other master has Kubernetes %s; to download it: hactl kube get %s --to %s", version, version, kept)
	return l.Others.try(none, func(open opener) error { return l.fetch(ctx, open, version, sums) })
}

// take copies the binaries in a directory to their place, if they are complete, run, and have that
// version.
func (l KubeStore) take(ctx context.Context, from, version string) error {
	_, err := l.Store.Get(ctx, binaries.Request{Version: version, From: from, To: binaries.Kept(l.Dir, version)})
	return err
}

// fetch gets the binaries from one master.
func (l KubeStore) fetch(ctx context.Context, open opener, version string, sums map[string]string) error {
	dir, err := os.MkdirTemp(l.Dir, ".fetched-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, name := range binaries.Names() {
		if err := fetchFile(ctx, open, PathKubernetes+"/"+version+"/"+name, filepath.Join(dir, name)); err != nil {
			return err
		}
		if sum := sums[name]; sum != "" { // take compares it
			if err := os.WriteFile(filepath.Join(dir, name+".sha256"), []byte(sum+"\n"), 0o600); err != nil {
				return err
			}
		}
	}
	return l.take(ctx, dir, version)
}

func fetchFile(ctx context.Context, open opener, path, to string) error {
	from, err := open(ctx, path)
	if err != nil {
		return err
	}
	defer from.Close()
	return writeExecutable(to, from)
}
