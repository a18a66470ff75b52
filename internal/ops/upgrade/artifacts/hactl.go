package artifacts

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/version"
)

// HactlBinaries returns the names of hactl's binaries on a master, which always have the same version.
func HactlBinaries() []string { return []string{"hactl", "podmaster"} }

// HactlStore keeps hactl's own binaries, with a directory for each version.
type HactlStore struct {
	Dir    string
	Others Peers
}

// HactlStoreIn returns the HactlStore in the directory of Kubernetes' binaries.
func HactlStoreIn(binDir string) HactlStore { return HactlStore{Dir: filepath.Join(binDir, "hactl")} }

// Path returns the directory of a version.
func (s HactlStore) Path(version string) string { return filepath.Join(s.Dir, version) }

// Has reports whether all binaries of a version are there and, unless sums is nil, match it.
func (s HactlStore) Has(version string, sums map[string]string) bool {
	have, err := s.Sums(version)
	matches := sums == nil || maps.Equal(have, sums)
	return err == nil && matches
}

// Sums returns the SHA-256 of a version's binaries, by name.
func (s HactlStore) Sums(version string) (map[string]string, error) {
	sums := map[string]string{}
	for _, name := range HactlBinaries() {
		sum, err := sumOf(filepath.Join(s.Path(version), name))
		if err != nil {
			return nil, err
		}
		sums[name] = sum
	}
	return sums, nil
}

func sumOf(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), errors.Join(err, f.Close())
}

// KeepPackage stores the package from which the binaries of a version were installed, and returns its
// SHA-256. The binaries must already be in the store.
func (s HactlStore) KeepPackage(version, name, file string) (sum string, err error) {
	return s.putPackage(version, name, "", func(to string) error { return copyFile(file, to) })
}

// FetchPackage gets the package of a version from another master, unless it is already there.
func (s HactlStore) FetchPackage(ctx context.Context, version, name, sum string) error {
	if have, err := sumOf(filepath.Join(s.Path(version), name)); err == nil && have == sum {
		return nil
	}
	return s.Others.try(fmt.Errorf("the package of hactl %s is not available from any other master", version), func(open opener) error {
		_, err := s.putPackage(version, name, sum, func(to string) error { return fetchFile(ctx, open, PathHactl+"/"+version+"/"+name, to) })
		return err
	})
}

// putPackage stores the package that get writes, if its SHA-256 is want or want is empty.
func (s HactlStore) putPackage(version, name, want string, get func(to string) error) (sum string, err error) {
	if !slices.Contains(packageNames(), name) {
		return "", fmt.Errorf("%q is not a package of hactl", name)
	}
	to := filepath.Join(s.Path(version), name)
	tmp := to + ".new"
	if err := mounts.Remove(tmp); err != nil { // left by a process that was killed
		return "", err
	}
	defer os.Remove(tmp)
	if err := get(tmp); err != nil {
		return "", err
	}
	if sum, err = sumOf(tmp); err != nil {
		return "", err
	}
	if want != "" && sum != want {
		return "", errors.New("its package has a different checksum")
	}
	return sum, os.Rename(tmp, to)
}

// Fetch gets the binaries of a version from another master. It rejects them if they do not match
// sums.
func (s HactlStore) Fetch(ctx context.Context, version string, sums map[string]string) error {
	return s.Others.try(fmt.Errorf("hactl %s is not available from any other master", version), func(open opener) error {
		return s.put(ctx, version, sums, func(binary, to string) error { return fetchFile(ctx, open, PathHactl+"/"+version+"/"+binary, to) })
	})
}

// Keep copies the binaries of a version to the store. files has them by name.
func (s HactlStore) Keep(ctx context.Context, version string, files map[string]string) error {
	return s.put(ctx, version, nil, func(binary, to string) error { return copyFile(files[binary], to) })
}

// put stores the binaries that get writes, if they are complete, run, and have that version.
func (s HactlStore) put(ctx context.Context, version string, sums map[string]string, get func(binary, to string) error) error {
	const prefix = ".new-"
	if err := mounts.RemoveMatching(s.Dir, prefix+"*"); err != nil { // left by a process that was killed
		return err
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	tmp := s.Path(prefix + version)
	if err := os.Mkdir(tmp, 0o700); err != nil {
		return err
	}
	defer func() { _ = mounts.Remove(tmp) }()
	for _, binary := range HactlBinaries() {
		if err := get(binary, filepath.Join(tmp, binary)); err != nil {
			return err
		}
	}
	if sums != nil && !s.Has(filepath.Base(tmp), sums) {
		return errors.New("its binaries have different checksums")
	}
	if is, err := HactlVersion(ctx, filepath.Join(tmp, "hactl")); err != nil || is != version {
		return errors.Join(err, fmt.Errorf("its hactl reports version %s, not %s", is, version))
	}
	if err := mounts.Remove(s.Path(version)); err != nil {
		return err
	}
	if err := os.Rename(tmp, s.Path(version)); err != nil {
		return err
	}
	return atomicfile.SyncDir(s.Dir)
}

// Use replaces the binaries in a directory that differ from those of the version. Running processes
// are not affected.
func (s HactlStore) Use(version, in string) error {
	sums, err := s.Sums(version)
	if err != nil {
		return err
	}
	for _, binary := range HactlBinaries() {
		to, tmp := filepath.Join(in, binary), filepath.Join(in, "."+binary+".new")
		if have, err := sumOf(to); err == nil && have == sums[binary] {
			continue
		}
		if err := ondisk.Remove(tmp); err != nil {
			return err
		}
		if err := copyFile(filepath.Join(s.Path(version), binary), tmp); err != nil {
			return err
		}
		if err := os.Rename(tmp, to); err != nil {
			return err
		}
	}
	return atomicfile.SyncDir(in)
}

// Forget deletes all versions except those in but.
func (s HactlStore) Forget(but ...string) error {
	entries, err := os.ReadDir(s.Dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if semver.IsValid(e.Name()) && !slices.Contains(but, e.Name()) { // Dir lies in a directory that the user chooses
			if err := mounts.RemoveOwn(s.Path(e.Name()), append(HactlBinaries(), "hactl.*")...); err != nil {
				return err
			}
		}
	}
	return nil
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	return writeExecutable(to, in)
}

func writeExecutable(to string, in io.Reader) error {
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(atomicfile.NewPacedWriter(out), in)
	if err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// HactlVersion returns the version of the hactl in file.
func HactlVersion(ctx context.Context, file string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, file, "version", "-o", "json").Output()
	var is version.Info
	if err == nil {
		err = json.Unmarshal(out, &is)
	}
	if err != nil {
		return "", fmt.Errorf("%s does not report its version: %w", file, err)
	}
	return is.ID(), nil
}
