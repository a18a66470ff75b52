package apply

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/image"
)

// ReadPackages lists the packages in a directory; empty: there are none.
func ReadPackages(dir string) (c plan.Catalog, err error) {
	if dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if info, err := os.Stat(path); err == nil {
			if p, ok := plan.PackageOf(plan.File{Path: path, Size: info.Size()}); ok {
				c = append(c, p)
			}
		}
	}
	if err == nil && len(c) == 0 {
		err = errors.New(dir + " has no .deb or .rpm of hactl")
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "--packages: %w", err).WithHint("make packages writes them to dist")
	}
	return c, nil
}

// ReadImages returns archives of images with their checksums.
func ReadImages(ctx context.Context, paths []string) (archives []plan.Archive, err error) {
	names := map[string]bool{}
	for _, path := range paths {
		f, err := withChecksum(plan.File{Path: path})
		if err != nil {
			return nil, err
		}
		if names[uploaded(f)] {
			return nil, exitcode.Errorf(exitcode.Usage, "--images: two files are called %s", filepath.Base(path)).WithHint("rename one")
		}
		check, err := image.Check(ctx, path)
		if err != nil {
			return nil, err
		}
		names[uploaded(f)], archives = true, append(archives, plan.Archive{File: f, Check: check})
	}
	return archives, nil
}

// ReadBackup copies a backup from a file or a URL into dir, so that all masters get the same backup, and
// checks that the key opens it. It also returns the key. at is nil unless a moment was chosen.
func ReadBackup(ctx context.Context, from, identity, clusterFile, dir string, at *Moment) (*plan.Backup, []byte, error) {
	key, err := os.ReadFile(identity)
	if err != nil {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "--identity: %w", err).WithHint("--identity FILE, as hactl backup key printed it")
	}
	ids, err := backup.ParseIdentities(key)
	if err != nil {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "--identity %s: %w", identity, err)
	}
	kept, err := os.OpenFile(filepath.Join(dir, "backup.age"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, nil, err
	}
	defer kept.Close()
	var name string
	if finder := (backups.Finder{Layout: layout.Layout{Root: dir}, ConfigFile: clusterFile, Stdin: os.Stdin}); at != nil {
		name, err = at.write(ctx, kept, finder, from, key)
	} else {
		name, err = copyBackup(ctx, kept, finder, from)
	}
	if err != nil {
		return nil, nil, err
	}
	f, err := withChecksum(plan.File{Path: kept.Name()})
	if err != nil {
		return nil, nil, err
	}
	r, err := backup.NewReader(io.NewSectionReader(kept, 0, f.Size), ids...)
	if err != nil {
		return nil, nil, backups.Explain(name, err)
	}
	defer r.Close()
	if err := r.Snapshot(io.Discard); err != nil {
		return nil, nil, backups.Explain(name, err)
	}
	m := r.Manifest
	return &plan.Backup{
		File: f, ID: strings.TrimSuffix(m.Name(), ".tar.zst.age"), Cluster: m.Cluster, Kubernetes: m.Versions.Kubernetes,
		CA: r.Files["etc/kubernetes/pki/ca.crt"], Masters: slices.Sorted(maps.Keys(m.Addresses())), Nodes: nodesIn(r.Files),
	}, key, nil
}

// copyBackup returns the backup's full name.
func copyBackup(ctx context.Context, w io.Writer, finder backups.Finder, from string) (string, error) {
	name, content, err := finder.Open(ctx, from)
	if err != nil {
		return "", err
	}
	defer content.Close()
	_, err = io.Copy(w, content)
	return name, backups.Explain(name, err)
}
