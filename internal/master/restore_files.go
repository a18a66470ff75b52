package master

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// FilePlan says what a restore does with a backup's files, other than the shared secrets and the
// configuration. Whoever can write to a destination can put a backup there, so a path in one is no
// reason to write it: only what the configuration names is written, and nothing is overwritten.
type FilePlan struct {
	Missing []string // named, and not on this machine: they are written
	Differ  []string // named, and on this machine with other content: they stay
	Unnamed []string // they are ignored

	layout layout.Layout
	files  Archived
	// carried are named files that only this machine has, among the keys that are moved aside.
	carried Archived
}

// recoveryKey is written with the other keys, whatever the configuration says.
var recoveryKey = filepath.Join(layout.Layout{}.PKI(), pki.RecoveryKeyFile)

// PlanFiles compares the files of a backup with the machine l, which will use the configuration c.
// keysMove: the machine's directory of keys is moved aside first, with all that is in it.
func PlanFiles(l layout.Layout, c *config.Cluster, files Archived, keysMove bool) (FilePlan, error) {
	var zero layout.Layout
	p := FilePlan{layout: l, files: files, carried: Archived{}}
	moves := func(path string) bool { return keysMove && strings.HasPrefix(path, zero.PKI()+"/") }
	replacing := maps.Clone(files)
	maps.DeleteFunc(replacing, func(name string, _ []byte) bool { return !moves("/" + name) })
	named := []string{filepath.Clean(c.Token.File)}
	for _, r := range References(c, Layers{replacing, Disk(l), files}) { // the files that the machine will have
		named = append(named, r.Path)
		name := relative(r.Path)
		if _, inBackup := files[name]; inBackup || !moves(r.Path) || slices.Contains(secretFiles(), name) {
			continue
		}
		if data, ok := Disk(l).Read(r.Path); ok {
			p.carried[name] = data
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := "/" + name
		if slices.Contains(secretFiles(), name) || path == recoveryKey || path == zero.ConfigFile() || filepath.Dir(path) == zero.ConfigDropIns() {
			continue
		}
		if !slices.Contains(named, path) {
			p.Unnamed = append(p.Unnamed, path)
			continue
		}
		switch _, err := os.Lstat(l.Under(path)); {
		case errors.Is(err, fs.ErrNotExist), moves(path):
			p.Missing = append(p.Missing, path)
		case err != nil:
			return p, err
		default:
			if have, _ := Disk(l).Read(path); !bytes.Equal(have, files[name]) {
				p.Differ = append(p.Differ, path)
			}
		}
	}
	return p, nil
}

// Write writes the missing files, the recovery key, and the named files that left with the old keys.
func (p FilePlan) Write() error {
	for _, path := range slices.Concat(p.Missing, []string{recoveryKey}, slices.Sorted(maps.Keys(p.carried))) {
		path = filepath.Join("/", path)
		data, ok := Layers{p.files, p.carried}.Read(path)
		if _, err := os.Lstat(p.layout.Under(path)); !ok || err == nil {
			continue
		}
		if err := atomicfile.MkdirWrite(p.layout.Under(path), data, RestoredMode(data), 0o700); err != nil {
			return err
		}
	}
	return nil
}
