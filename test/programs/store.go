package programs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/binaries/progress"
)

// Config says where programs are cached, and how they are built.
type Config struct {
	// Cache is the directory for all sets; default $HACTL_CACHE, else hactl in the user's cache
	// directory. It is created when needed.
	Cache string
	// Go is the go command; default: go in PATH.
	Go string
	// Arch is the architecture of the programs, by Go's name; default: this machine's. Programs
	// for another one cannot be asked for their version.
	Arch string
	// Progress shows progress and messages; default: none.
	Progress progress.Printer
	// Getenv looks up HACTL_CACHE, HACTL_<SET>_BIN, KUBE and
	// HACTL_KUBE_RELEASE_URL; default os.Getenv.
	Getenv func(string) string
	// HTTP downloads releases; default http.DefaultClient.
	HTTP *http.Client
	// Download makes Find try the official release before it builds Kubernetes. Without it, only
	// KUBE=release downloads.
	Download bool
}

// Store is a cache of sets of programs.
type Store struct{ cfg Config }

// New returns the store that cfg describes. It returns an error if there is no default cache
// directory.
func New(cfg Config) (*Store, error) {
	if cfg.Getenv == nil {
		cfg.Getenv = os.Getenv
	}
	cfg.Cache = cmp.Or(cfg.Cache, cfg.Getenv("HACTL_CACHE"))
	if cfg.Cache == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "find the cache directory: %w", err).WithHint("set HACTL_CACHE to a directory")
		}
		cfg.Cache = filepath.Join(user, "hactl")
	}
	abs, err := filepath.Abs(cfg.Cache)
	if err != nil {
		return nil, fmt.Errorf("find the cache directory: %w", err)
	}
	cfg.Cache = abs
	cfg.Go = cmp.Or(cfg.Go, "go")
	cfg.Arch = cmp.Or(cfg.Arch, runtime.GOARCH)
	cfg.HTTP = cmp.Or(cfg.HTTP, http.DefaultClient)
	return &Store{cfg: cfg}, nil
}

// Cache returns the directory of the cache.
func (s *Store) Cache() string { return s.cfg.Cache }

// Find returns the directory with set's programs, and creates them if necessary:
//
//   - HACTL_<SET>_BIN=DIR (HACTL_KUBE_BIN, …): the ones in DIR, after checking
//     that all are there and say set.Version;
//   - KUBE=release: the official release, downloaded once and verified;
//   - KUBE=source: built from source, once;
//   - else the one of these two that is in the cache; else, with Config.Download, the release if it
//     can be reached; else built from source.
//
// The path is absolute. An error names the program, what went wrong and, as an exitcode.Error,
// what to do; the cache is then unchanged.
func (s *Store) Find(ctx context.Context, set Set) (string, error) {
	if env := "HACTL_" + strings.ToUpper(set.Name) + "_BIN"; s.cfg.Getenv(env) != "" {
		return s.ready(ctx, set, env)
	}
	dir, fill, err := s.plan(ctx, set, s.cfg.Download)
	if err != nil {
		return "", err
	}
	if intact(dir, set) == nil {
		return dir, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", fmt.Errorf("make the cache directory: %w", err)
	}
	unlock, err := s.lock(ctx, set.Name+" "+set.Version)
	if err != nil {
		return "", err
	}
	defer unlock()
	switch err := intact(dir, set); { // another process may have been faster
	case err == nil:
		return dir, nil
	case !errors.Is(err, fs.ErrNotExist):
		s.cfg.Progress.Say("%s is damaged (%v): making it again", dir, err)
	}
	return dir, s.install(ctx, set, dir, fill)
}

// Where returns the directory in which Find stores set's programs, whether or not it exists. Its
// last element can be used as the key of a CI cache. It does not ask whether the release can be reached.
func (s *Store) Where(ctx context.Context, set Set) (string, error) {
	dir, _, err := s.plan(ctx, set, false)
	return dir, err
}

// filler puts a set's programs into dir.
type filler func(ctx context.Context, set Set, dir string) error

// plan returns the directory of set's programs, and the func that fills it.
func (s *Store) plan(ctx context.Context, set Set, tryDownload bool) (string, filler, error) {
	how := s.cfg.Getenv("KUBE")
	if how != "" && how != "source" && how != "release" {
		return "", nil, exitcode.Errorf(exitcode.Usage, "KUBE=%s: unknown", how).WithHint("KUBE=source or KUBE=release, or unset it")
	}
	if how == "release" && set.Released {
		downloaded, err := s.releaseDir(set)
		return downloaded, s.download, err
	}
	key, err := s.key(ctx, set)
	if err != nil {
		return "", nil, err
	}
	built := filepath.Join(s.cfg.Cache, set.Name, set.Version+"-"+key)
	if how == "source" || !set.Released || intact(built, set) == nil {
		return built, s.build, nil
	}
	downloaded, err := s.releaseDir(set)
	if err != nil || intact(downloaded, set) == nil {
		return downloaded, s.download, err
	}
	if tryDownload {
		err := s.reach(ctx, set)
		if err == nil || ctx.Err() != nil {
			return downloaded, s.download, ctx.Err()
		}
		s.cfg.Progress.Say("Kubernetes %s cannot be downloaded, so it is compiled (KUBE=release insists on the download): %v", set.Version, err)
	}
	return built, s.build, nil
}

// install fills a temporary directory and renames it to dir, so that dir is always complete. The
// caller holds the lock, so leftovers of a killed build can be removed.
func (s *Store) install(ctx context.Context, set Set, dir string, fill filler) error {
	old, err := filepath.Glob(filepath.Join(s.cfg.Cache, "*", ".new-*"))
	if err != nil {
		return err
	}
	for _, d := range old {
		if err := os.RemoveAll(d); err != nil {
			return fmt.Errorf("remove stale temporary files: %w", err)
		}
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return fmt.Errorf("make the cache directory: %w", err)
	}
	defer os.RemoveAll(tmp)
	if err := os.Chmod(tmp, 0o755); err != nil {
		return err
	}
	start := time.Now()
	if err := fill(ctx, set, tmp); err != nil {
		return err
	}
	for _, p := range set.Programs {
		if err := s.check(ctx, filepath.Join(tmp, p.Name), p, set.Version); err != nil {
			return fmt.Errorf("%s %s: %w", set.Name, p.Name, err)
		}
	}
	if err := writeManifest(tmp, set); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove the damaged %s: %w", dir, err)
	}
	if err := os.Rename(tmp, dir); err != nil {
		return fmt.Errorf("put %s into the cache: %w", set.Name, err)
	}
	s.cfg.Progress.Say("%s %s is ready in %s (took %s)", set.Name, set.Version, dir, time.Since(start).Round(time.Second))
	return nil
}

// manifest lists the content of a directory in the cache, so that truncated or missing files are
// noticed without reading 300 MB at each start.
type manifest struct {
	Set     string           `json:"set"`
	Version string           `json:"version"`
	Sizes   map[string]int64 `json:"sizes"` // program → bytes
}

const manifestFile = "manifest.json"

func writeManifest(dir string, set Set) error {
	m := manifest{Set: set.Name, Version: set.Version, Sizes: map[string]int64{}}
	for _, p := range set.Programs {
		fi, err := os.Stat(filepath.Join(dir, p.Name))
		if err != nil {
			return fmt.Errorf("list %s: %w", set.Name, err)
		}
		m.Sizes[p.Name] = fi.Size()
	}
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, manifestFile), append(data, '\n'), 0o644)
}

// intact returns nil if dir is complete, fs.ErrNotExist if there is no dir, and otherwise what is
// wrong.
func intact(dir string, set Set) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	var m manifest
	data, err := os.ReadFile(filepath.Join(dir, manifestFile))
	if err != nil {
		return fmt.Errorf("%s is not readable", manifestFile) // not ErrNotExist: dir exists
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return fmt.Errorf("%s: %w", manifestFile, err)
	}
	for _, p := range set.Programs {
		want, ok := m.Sizes[p.Name]
		fi, err := os.Stat(filepath.Join(dir, p.Name))
		switch {
		case err != nil || !ok:
			return fmt.Errorf("%s is missing", p.Name)
		case fi.Size() != want:
			return fmt.Errorf("%s has %d bytes instead of %d", p.Name, fi.Size(), want)
		case fi.Mode()&0o111 == 0:
			return fmt.Errorf("%s is not executable", p.Name)
		}
	}
	return nil
}

// Link makes path a symbolic link to dir, and atomically replaces an older link. It refuses to
// replace anything else.
func Link(path, dir string) error {
	fi, err := os.Lstat(path)
	switch {
	case err == nil && fi.Mode()&fs.ModeSymlink == 0:
		return exitcode.Errorf(exitcode.Refused, "link %s: it exists and is not a symbolic link", path).
			WithHint("move %s away, or use another path", path)
	case err == nil:
		if to, err := os.Readlink(path); err == nil && to == dir {
			return nil
		}
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("link %s: %w", path, err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("link %s: %w", path, err)
	}
	tmp := fmt.Sprintf("%s.new-%d", path, os.Getpid())
	if err := os.Symlink(dir, tmp); err != nil {
		return fmt.Errorf("link %s: %w", path, err)
	}
	if err := os.Rename(tmp, path); err != nil {
		return fmt.Errorf("link %s: %w", path, errors.Join(err, os.Remove(tmp)))
	}
	return nil
}
