package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// machine has the paths of a master's files, without a root.
var machine layout.Layout

// Dir is where the copy for an etcd cluster is. It is laid out like a machine's root.
func Dir(l layout.Layout, clusterID string) string {
	return filepath.Join(l.State(), layout.CheckpointsName, filepath.Base(clusterID))
}

// save replaces the copy for an etcd cluster with the machine's present files.
func save(l layout.Layout, clusterID string) error {
	dir := Dir(l, clusterID)
	next := layout.Layout{Root: dir + ".new"}
	keys, err := readKeys(l)
	config, err2 := readConfig(l)
	if err := errors.Join(err, err2, mounts.Remove(next.Root), os.MkdirAll(next.Root, 0o700)); err != nil {
		return err
	}
	if err := errors.Join(keys.write(next, nil), config.write(next, nil)); err != nil {
		return err
	}
	if err := mounts.Remove(dir); err != nil {
		return err
	}
	// This also hides it from an older release's units, which run as root without capabilities.
	return errors.Join(atomicfile.MoveAside(next.Root, dir), atomicfile.SyncDir(filepath.Dir(dir)))
}

// Drop removes the copy for the etcd cluster that the machine has returned to. The cluster's keys may
// be rotated from now on, and the copy would no longer fit its data.
func Drop(l layout.Layout, clusterID string) error {
	dir := Dir(l, clusterID)
	gone := dir + ".new" // a part of a copy must not be taken for one
	if err := mounts.Remove(gone); err != nil {
		return err
	}
	if err := os.Rename(dir, gone); err != nil {
		return err
	}
	return mounts.Remove(gone)
}

// Checkpoint is a copy, compared with the machine's present files.
type Checkpoint struct {
	// Keys and Config say what differs, and so what PutBack replaces. Certificates that were only
	// renewed do not count.
	Keys, Config bool

	layout             layout.Layout
	keys, config       files
	keysNow, configNow files
}

// Open returns the copy for an etcd cluster, or fs.ErrNotExist if there is none.
func Open(l layout.Layout, clusterID string) (*Checkpoint, error) {
	saved := layout.Layout{Root: Dir(l, clusterID)}
	if clusterID == "" {
		return nil, fs.ErrNotExist
	}
	if _, err := os.Stat(saved.Root); err != nil {
		return nil, err
	}
	c := &Checkpoint{layout: l}
	var errs [4]error
	c.keys, errs[0] = readKeys(saved)
	c.config, errs[1] = readConfig(saved)
	c.keysNow, errs[2] = readKeys(l)
	c.configNow, errs[3] = readConfig(l)
	// What the machine had lost is not worth putting back.
	whole := !slices.ContainsFunc(shared(), func(name string) bool { return c.keys[name].data == nil })
	c.Keys = whole && slices.ContainsFunc(shared(), func(name string) bool { return !c.keys[name].equal(c.keysNow[name]) })
	c.Config = c.config[machine.ConfigFile()].data != nil && !maps.EqualFunc(c.config, c.configNow, file.equal)
	return c, errors.Join(errs[:]...)
}

// PutBack replaces the machine's files. Nothing may run that uses them.
func (c *Checkpoint) PutBack() error {
	if c.Config {
		if err := c.config.write(c.layout, c.configNow); err != nil {
			return fmt.Errorf("put back the configuration: %w", err)
		}
	}
	if c.Keys {
		if err := c.keys.write(c.layout, c.keysNow); err != nil {
			return fmt.Errorf("put back the keys: %w", err)
		}
	}
	return nil
}

type file struct {
	data []byte
	mode fs.FileMode
}

func (f file) equal(g file) bool { return bytes.Equal(f.data, g.data) }

// files are by their paths on the machine.
type files map[string]file

// shared are the keys that all masters have in common.
func shared() []string {
	names := []string{filepath.Join(machine.Kubernetes(), layout.EncryptionName)}
	for _, name := range pki.SharedFiles() {
		names = append(names, filepath.Join(machine.PKI(), name))
	}
	return names
}

func readKeys(l layout.Layout) (files, error) {
	return read(l, machine.PKI(), append(shared(), pki.Kubeconfigs(machine.Kubernetes())...))
}

func readConfig(l layout.Layout) (files, error) {
	return read(l, machine.ConfigDropIns(), []string{machine.ConfigFile()})
}

// read returns the files below dir, and those of names that exist.
func read(l layout.Layout, dir string, names []string) (files, error) {
	err := fs.WalkDir(os.DirFS(l.Under(dir)), ".", func(name string, _ fs.DirEntry, err error) error {
		names = append(names, filepath.Join(dir, name))
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := files{}
	for _, name := range names {
		fi, err := os.Stat(l.Under(name))
		irregular := err == nil && !fi.Mode().IsRegular()
		if errors.Is(err, fs.ErrNotExist) || irregular {
			continue
		}
		data, err := os.ReadFile(l.Under(name))
		if err != nil {
			return nil, err
		}
		all[name] = file{data, fi.Mode().Perm()}
	}
	return all, nil
}

// write turns the files now, which l has, into f. The shared keys come last: once they are the
// same, Open takes all others to be so, too.
func (f files) write(l layout.Layout, now files) error {
	for name := range now {
		if _, stays := f[name]; !stays {
			if err := os.Remove(l.Under(name)); err != nil {
				return err
			}
		}
	}
	last := shared()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(f)), func(name string) bool { return slices.Contains(last, name) })
	for _, name := range append(names, last...) {
		want, wanted := f[name]
		have, there := now[name]
		if unchanged := there && have.equal(want); !wanted || unchanged {
			continue
		}
		if err := atomicfile.MkdirWrite(l.Under(name), want.data, want.mode, 0o700); err != nil {
			return err
		}
	}
	return nil
}
