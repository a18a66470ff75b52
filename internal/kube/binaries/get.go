package binaries

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/kube/binaries/progress"
)

// Config configures a Store. Its zero value is usable.
type Config struct {
	// Arch is the architecture of the binaries, by Go's name; default: this machine's.
	Arch string
	// Stderr receives progress and messages, after Name; default: none.
	Stderr io.Writer
	Name   string
	// Terminal shows progress in one line that changes.
	Terminal bool
	// HTTP downloads releases; default: Go's default client, with the environment's proxy.
	HTTP *http.Client
}

// Store downloads, copies and verifies binaries.
type Store struct {
	cfg Config
	out progress.Printer
}

// New returns the store that cfg describes.
func New(cfg Config) *Store {
	cfg.Arch, cfg.HTTP = cmp.Or(cfg.Arch, runtime.GOARCH), cmp.Or(cfg.HTTP, proxy.Config{}.Client())
	return &Store{cfg, progress.Printer{W: cfg.Stderr, Name: cfg.Name, Terminal: cfg.Terminal}}
}

// Request says which binaries Get installs, from where, and to which directory.
type Request struct {
	// Version is a version of Kubernetes, such as v1.36.3. Empty: that of kube-apiserver in From.
	Version string
	// From is a directory, an archive, or the https address of a mirror. The default is the official release.
	From string
	// To is the directory for the binaries, where they replace those of other versions.
	To string
	// ByVersion puts the binaries into the subdirectory of their version instead: Kept(To, version).
	ByVersion bool
}

var wholeVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+(?:[-+][0-9A-Za-z.+-]+)?$`)

// Check validates a request, and sets its defaults.
func (req *Request) Check() error {
	if req.Version != "" && !strings.HasPrefix(req.Version, "v") {
		req.Version = "v" + req.Version
	}
	if req.Version != "" && !wholeVersion.MatchString(req.Version) {
		return exitcode.Errorf(exitcode.Usage, "version %q: want a full version, such as v1.36.3", strings.TrimPrefix(req.Version, "v"))
	}
	req.From = cmp.Or(req.From, officialRelease)
	if req.Remote() {
		if !secure(req.From) {
			return exitcode.Errorf(exitcode.Usage, "%s: want an https address, because the checksums come from the same place", Redacted(req.From)).
				WithHint("an https address, with %% escapes for / ? # and %% in a password; or a directory")
		}
		if strings.HasSuffix(req.From, ".tar.gz") {
			return exitcode.Errorf(exitcode.Usage, "%s is an archive, not a mirror of %s", Redacted(req.From), officialRelease).
				WithHint("download it, and use --from FILE")
		}
		if req.Version == "" {
			return exitcode.Errorf(exitcode.Usage, "which version from %s?", Redacted(req.From))
		}
		req.From = strings.TrimRight(req.From, "/")
	}
	return nil
}

// Remote reports whether the binaries are downloaded.
func (req *Request) Remote() bool { return strings.Contains(req.From, "://") }

// Get installs the binaries, and returns their version. It first verifies their checksums and
// runs them. Running binaries are not affected. If it returns an error, the binaries in req.To are
// unchanged.
func (s *Store) Get(ctx context.Context, req Request) (version string, err error) {
	if err := req.Check(); err != nil {
		return "", err
	}
	if err := os.MkdirAll(req.To, 0o755); err != nil {
		return "", exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("run it as root, or use another directory with --to")
	}
	unlock, err := alone(req.To)
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := mounts.RemoveMatching(req.To, ".new-[0-9]*"); err != nil {
		return "", fmt.Errorf("remove stale temporary files: %w", err)
	}
	tmp, err := os.MkdirTemp(req.To, ".new-")
	if err != nil {
		return "", exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("run it as root, or use another directory with --to")
	}
	defer os.RemoveAll(tmp)
	if err := s.gather(ctx, req, tmp); err != nil {
		return "", err
	}
	if req.Version == "" {
		first := Component(masterPrograms[0])
		if req.Version, err = first.version(ctx, filepath.Join(tmp, first.Name)); err != nil {
			return "", fmt.Errorf("%s: %w", first.Name, notHere(err, req.To))
		}
	}
	for _, name := range masterPrograms {
		if err := Component(name).Check(ctx, filepath.Join(tmp, name), req.Version); err != nil {
			return "", fmt.Errorf("%s: %w", name, notHere(err, req.To))
		}
	}
	return req.Version, req.install(tmp, req.Version)
}

// install moves the verified binaries of a version from tmp to their place.
func (req Request) install(tmp, version string) error {
	to := req.To
	if req.ByVersion {
		if !wholeVersion.MatchString(version) {
			return exitcode.Errorf(exitcode.Failed, "the binaries report %q, which is not a version of Kubernetes", version)
		}
		to = Kept(to, version)
	}
	if named := filepath.Base(to); named != version && slices.Contains(linkedVersions(filepath.Dir(to)), named) {
		return exitcode.Errorf(exitcode.Refused, "%s has the running version, and cannot take %s", to, version).WithHint("the same command without --to")
	}
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	for _, name := range masterPrograms {
		inheritLabel(filepath.Join(to, name), filepath.Join(tmp, name))
		if err := place(filepath.Join(tmp, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

// gather fills dir with the binaries.
func (s *Store) gather(ctx context.Context, req Request, dir string) error {
	if !req.Remote() {
		isArchive, err := isFile(req.From)
		if err != nil {
			return err
		}
		if isArchive {
			s.out.Say("unpacking %s", req.From)
			return unpack(ctx, req.From, dir)
		}
		return s.copyFrom(ctx, req.From, req.Version, dir)
	}
	err := s.Download(ctx, Request{Version: req.Version, From: req.From, To: dir}, masterPrograms)
	switch {
	case errors.Is(err, ErrNotFound):
		return exitcode.Errorf(exitcode.Failed, "%w", err).
			WithHint("check whether %s has %s for %s/%s, or use a directory or a mirror with --from", Redacted(req.From), req.Version, runtime.GOOS, s.cfg.Arch)
	case err != nil:
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("run the same command again, or use --from with a directory or a mirror; nothing was installed")
	}
	return nil
}

// notHere adds the usual reason why a binary cannot be executed in dir.
func notHere(err error, dir string) error {
	if errors.Is(err, fs.ErrPermission) {
		return exitcode.Errorf(exitcode.Failed, "%w: is the file system of %s mounted noexec?", err, dir).WithHint("use another directory with --to")
	}
	return err
}

// alone makes sure that only one Get at a time writes into dir. The kernel releases the lock of a
// process that dies.
func alone(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := flock.Try(f); err != nil {
		f.Close()
		if errors.Is(err, flock.ErrHeld) {
			return nil, exitcode.Errorf(exitcode.Refused, "another command is installing binaries in %s", dir).WithHint("run the same command again when it has ended")
		}
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return func() { flock.Release(f) }, nil
}

// place renames a binary to its final name after syncing it to disk.
func place(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", to, err)
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// archivePlaces are where the binaries can be in a directory: directly in it, or where an archive of
// Kubernetes unpacks them.
var archivePlaces = []string{"", "kubernetes/server/bin", "server/bin"}

// Unpacked returns the directory with the binaries: from, or the one where an archive was unpacked
// in it. If there are none, it returns from.
func Unpacked(from string) string {
	if directory, ok := findIn(from, archivePlaces, masterPrograms[0]); ok {
		return directory
	}
	return from
}

// findIn returns the first of the places below from that has the named file.
func findIn(from string, places []string, name string) (directory string, ok bool) {
	for _, place := range places {
		directory := filepath.Join(from, place)
		if _, err := os.Stat(filepath.Join(directory, name)); err == nil {
			return directory, true
		}
	}
	return "", false
}

// copyFrom fills dir with binaries from a directory: they can be directly in it, in an unpacked
// archive, or in a mirror of Kubernetes' releases.
func (s *Store) copyFrom(ctx context.Context, from, version, dir string) error {
	places := slices.Clone(archivePlaces)
	if version != "" {
		places = append(places, filepath.Join(version, "bin", runtime.GOOS, s.cfg.Arch))
	}
	directory, ok := findIn(from, places, masterPrograms[0])
	if !ok {
		return exitcode.Errorf(exitcode.Usage, "no %s in %s, nor in its %s", masterPrograms[0], from, strings.Join(places[1:], ", ")).
			WithHint("use --from with the directory that contains Kubernetes' binaries")
	}
	for _, name := range masterPrograms {
		if err := ctx.Err(); err != nil {
			return err
		}
		how, err := copyChecked(filepath.Join(directory, name), filepath.Join(dir, name))
		if err != nil {
			return exitcode.Errorf(exitcode.Failed, "copy %s: %w", name, err).WithHint("all of %s must be in %s", strings.Join(masterPrograms, ", "), directory)
		}
		s.out.Say("%s: copied from %s, %s", name, directory, how)
	}
	return nil
}

// copyChecked copies a binary. If there is a checksum beside it, it returns an error unless that
// matches.
func copyChecked(from, to string) (how string, err error) {
	in, err := os.Open(from)
	if err != nil {
		return "", err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return "", err
	}
	defer out.Close()
	if how, err = copyVerified(from, atomicfile.NewPacedWriter(out), in); err != nil {
		return "", err
	}
	return how, out.Close()
}

// copyVerified copies in, the content of the file from, and compares a checksum beside that file.
func copyVerified(from string, out io.Writer, in io.Reader) (how string, err error) {
	for _, sum := range []struct {
		ext string
		new func() hash.Hash
	}{{".sha512", sha512.New}, {".sha256", sha256.New}} {
		text, err := os.ReadFile(from + sum.ext)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		h := sum.new()
		want, err := parseSum(from+sum.ext, string(text), h.Size())
		if err != nil {
			return "", err
		}
		if _, err := io.Copy(io.MultiWriter(out, h), in); err != nil {
			return "", err
		}
		if got := hexSum(h); got != want {
			return "", fmt.Errorf("%s: its checksum is %s, but its checksum file says %s", from, got, want)
		}
		return "checksum verified", nil
	}
	_, err = io.Copy(out, in)
	return "no checksum file", err
}
