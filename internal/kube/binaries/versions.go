package binaries

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// A directory of binaries can store complete sets of them by version, and link to one of them:
//
//	kube/kube-apiserver ──▶ kube/v1.36.3/kube-apiserver
//	kube/v1.36.1/…

// Kept returns where dir stores the binaries of a version.
func Kept(dir, version string) string { return filepath.Join(dir, version) }

// Sums returns the SHA-256 of a master's binaries in dir, by name.
func Sums(dir string) (map[string]string, error) {
	sums := map[string]string{}
	for _, name := range masterPrograms {
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		h := sha256.New()
		_, err = io.Copy(h, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Name(), err)
		}
		sums[name] = hexSum(h)
	}
	return sums, nil
}

// Use links the named binaries in dir to those of a stored version. Running binaries continue,
// and change at their next start.
func Use(dir, version string, names ...string) error {
	for _, name := range names {
		to := filepath.Join(version, name)
		if _, err := os.Stat(filepath.Join(dir, to)); err != nil {
			return fmt.Errorf("use %s %s: %w", name, version, err)
		}
		link := filepath.Join(dir, name)
		if Uses(dir, version, name) {
			continue
		}
		inheritLabel(link, filepath.Join(dir, to))
		tmp := filepath.Join(dir, ".link-"+name)
		if err := ondisk.Remove(tmp); err != nil {
			return fmt.Errorf("use %s %s: %w", name, version, err)
		}
		if err := os.Symlink(to, tmp); err != nil {
			return fmt.Errorf("use %s %s: %w", name, version, err)
		}
		if err := os.Rename(tmp, link); err != nil {
			return fmt.Errorf("use %s %s: %w", name, version, err)
		}
	}
	return atomicfile.SyncDir(dir)
}

// Uses reports whether one of the named binaries in dir is linked to a stored version.
func Uses(dir, version string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		to, err := os.Readlink(filepath.Join(dir, name))
		return err == nil && to == filepath.Join(version, name)
	})
}

// linkedVersions returns the stored versions to which binaries in dir link.
func linkedVersions(dir string) []string {
	return slices.DeleteFunc(versionsNamed(dir), func(version string) bool { return !Uses(dir, version, masterPrograms...) })
}

// Versions returns the versions whose binaries dir stores.
func Versions(dir string) []string {
	return slices.DeleteFunc(versionsNamed(dir), func(version string) bool {
		_, err := os.Stat(filepath.Join(Kept(dir, version), masterPrograms[0]))
		return err != nil
	})
}

// versionsNamed returns the versions after which directories in dir are named, even if they are
// incomplete.
func versionsNamed(dir string) []string {
	versions := []string{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return versions // it stores none
	}
	for _, e := range entries {
		if wholeVersion.MatchString(e.Name()) {
			versions = append(versions, e.Name())
		}
	}
	return versions
}

// Forget removes the stored versions that are older than the given one, except those in use.
func Forget(dir, oldest string) error {
	for _, version := range versionsNamed(dir) {
		if semver.Compare(version, oldest) >= 0 || Uses(dir, version, masterPrograms...) {
			continue
		}
		if err := mounts.RemoveOwn(Kept(dir, version), masterPrograms...); err != nil {
			return fmt.Errorf("remove old binaries: %w", err)
		}
	}
	return nil
}
