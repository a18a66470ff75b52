package master

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// BackupFiles returns all files that a new master needs besides etcd's data, by their paths
// relative to the root: the shared secrets, the recovery key, the token, the configuration with
// its drop-ins, and the files that the configuration names.
func BackupFiles(l layout.Layout, c *config.Cluster) (map[string][]byte, error) {
	files, err := ReadSecrets(l, c)
	if err != nil {
		return nil, err
	}
	if files == nil {
		return nil, errors.New("this machine has none of the cluster's secrets: backups are made on a master")
	}
	dropIns, err := filepath.Glob(filepath.Join(l.ConfigDropIns(), "*.yaml"))
	if err != nil {
		return nil, err
	}
	zero := layout.Layout{}
	for _, path := range dropIns {
		name := filepath.Join(zero.ConfigDropIns(), filepath.Base(path))
		if err := addFile(files, path, name); err != nil {
			return nil, err
		}
	}
	for _, name := range []string{zero.ConfigFile(), recoveryKey, c.Token.File} {
		if err := addFile(files, l.Under(name), name); err != nil {
			return nil, err
		}
	}
	named := References(c, Disk{})
	omitted := omissions(named)
	for _, r := range named {
		if omitted[r.Path] != "" {
			continue
		}
		if err := addFile(files, r.Path, r.Path); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// largestOptional is the size of the largest file in a backup that no Kubernetes component needs.
// Larger ones are a program's data, and must not make the backup fail.
const largestOptional = 1 << 20

// notAFile is the reason for leaving out a socket, a device, or nothing at all.
const notAFile = "there is no such file"

// The room for named files: what an archive takes (16 MiB, 1000 files), less a reserve for the keys
// and the configuration.
const (
	roomInBytes = 15 << 20
	roomInFiles = 900
)

// omissions returns why a backup does not get a file, by its path. Optional files get the room that
// the needed ones leave, the smallest first.
func omissions(named []Reference) map[string]string {
	omitted, sizes := map[string]string{}, map[string]int64{}
	var needed, optional []Reference
	for _, r := range named {
		if why := leftOut(r); why != "" {
			omitted[r.Path] = why
			continue
		}
		if fi, err := os.Stat(r.Path); err == nil {
			sizes[r.Path] = fi.Size()
		}
		if r.Needed {
			needed = append(needed, r)
		} else {
			optional = append(optional, r)
		}
	}
	slices.SortStableFunc(optional, func(a, b Reference) int { return cmp.Compare(sizes[a.Path], sizes[b.Path]) })
	var total int64
	for i, r := range slices.Concat(needed, optional) {
		total += sizes[r.Path]
		full := total > roomInBytes || i >= roomInFiles
		if full && !r.Needed {
			omitted[r.Path] = "the other files leave no room for it"
		}
	}
	return omitted
}

// leftOut returns why a backup does not get the file; empty: it does.
func leftOut(r Reference) string {
	fi, err := os.Stat(r.Path)
	switch {
	case r.Needed && errors.Is(err, fs.ErrPermission):
		return "" // reading it fails the backup
	case err == nil && fi.IsDir():
		return "it is a directory"
	case err != nil || !fi.Mode().IsRegular():
		return notAFile
	case r.Needed:
		return ""
	case fi.Size() > largestOptional:
		return fmt.Sprintf("it is larger than %d MiB", largestOptional>>20)
	}
	switch data, ok := (Disk{}).Read(r.Path); {
	case !ok:
		return "it cannot be read"
	case bytes.HasPrefix(data, []byte("\x7fELF")):
		return "it is a binary"
	}
	return ""
}

// NotBackedUp describes each file that the configuration names and BackupFiles leaves out.
func NotBackedUp(c *config.Cluster) (lines []string) {
	named := References(c, Disk{})
	omitted := omissions(named)
	for _, r := range named {
		why := omitted[r.Path]
		if harmless := why == notAFile && !r.Needed; why != "" && !harmless {
			lines = append(lines, fmt.Sprintf("%s (named by %s) is not in the backup: %s", r.Path, r.By, why))
		}
	}
	return lines
}

// RestoredMode returns the mode for a file from a backup, which stores none: only its owner can
// read it, and run it if it is a script.
func RestoredMode(content []byte) fs.FileMode {
	if bytes.HasPrefix(content, []byte("#!")) {
		return 0o700
	}
	return 0o600
}

// addFile adds the file at path to files as name. It ignores a missing file, which is not needed: a
// token, for instance, may have been revoked.
func addFile(files map[string][]byte, path, name string) error {
	if name == "" {
		return nil
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read files for a backup: %w", err)
	}
	files[relative(name)] = data
	return nil
}
