package pki

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
)

// Periods of validity.
const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	leafLifetime = 365 * 24 * time.Hour
	// backdate makes new certificates valid on machines whose clock is slightly slow.
	backdate = 5 * time.Minute
	// DefaultRenewBefore is how long before its expiry a certificate is renewed. It is so long
	// that failing renewals are reported for weeks before anything expires.
	DefaultRenewBefore = 60 * 24 * time.Hour
)

// Config is the configuration of a Store.
type Config struct {
	Dir     string // the directory of keys and certificates, such as /etc/kubernetes/pki; created if missing
	Cluster string // the cluster's name: the organization in the CAs' subjects
	// Bound says that RBAC gives the administrators' and the API server's client certificates
	// their rights. Otherwise they are in system:masters, which works without RBAC, but has more
	// rights than they should have.
	Bound  bool
	RBAC   bool             // the cluster uses RBAC, so it is or will be Bound
	DryRun bool             // write nothing, and return the changes that would be made
	Now    func() time.Time // default time.Now
}

// Store is one master's directory of keys and certificates.
type Store struct {
	dir, cluster string
	bound, rbac  bool
	now          func() time.Time
	write        func(path string, data []byte, perm fs.FileMode) error // tests interrupt writes here
}

// New returns the Store of cfg.Dir. It does not access the directory.
func New(cfg Config) (*Store, error) {
	if cfg.Dir == "" {
		return nil, errors.New("pki: Dir: missing")
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	write := writeFile
	if cfg.DryRun {
		write = func(string, []byte, fs.FileMode) error { return nil }
	}
	return &Store{dir: cfg.Dir, cluster: cfg.Cluster, bound: cfg.Bound, rbac: cfg.RBAC, now: cfg.Now, write: write}, nil
}

// Change is something that Ensure or Renew did or, in a dry run, would do.
type Change struct {
	File string // as written
	Why  string // missing, expires …
}

func (s *Store) file(name string) string { return filepath.Join(s.dir, filepath.FromSlash(name)) }

// writeFile writes certificates atomically, and files with keys by WriteSecret. A CA's key is
// only written if there is none.
func writeFile(path string, data []byte, perm fs.FileMode) error {
	if perm == 0o600 {
		return WriteSecret(path, data)
	}
	return atomicfile.Write(path, data, perm)
}

// ownDir has files that only the agent and hactl's commands need.
const ownDir = "hactl"

// directories are Dir itself and its subdirectories.
var directories = []string{"", "etcd", ownDir}

// lock creates the directories (0700), removes leftovers of interrupted writes, and excludes other
// processes until the returned func is called.
func (s *Store) lock() (unlock func(), err error) {
	for _, d := range directories {
		dir := s.file(d)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the PKI directory: %w", err)
		}
		if err := tighten(dir, 0o700); err != nil {
			return nil, err
		}
	}
	f, err := os.Open(s.dir)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", s.dir, err)
	}
	if err := flock.Lock(f); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", s.dir, err), f.Close())
	}
	for _, d := range directories {
		removeLeftovers(s.file(d))
	}
	return func() { flock.Release(f) }, nil
}

// removeLeftovers deletes temporary files of interrupted writes, which may contain keys. The
// caller holds the lock.
func removeLeftovers(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return // the next write will report the error
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") && strings.Contains(e.Name(), ".tmp-") {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// tighten removes permissions beyond perm.
func tighten(path string, perm fs.FileMode) error {
	fi, err := os.Stat(path)
	if err != nil {
		return err
	}
	if fi.Mode().Perm()&^perm != 0 {
		if err := os.Chmod(path, fi.Mode().Perm()&perm); err != nil {
			return fmt.Errorf("keep others out of %s: %w", path, err)
		}
	}
	return nil
}

func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// WithHint adds the next command to type to an error that says that the keys are missing or
// unreadable. It returns other errors, and nil, unchanged.
func WithHint(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("sudo hactl …: only root can read the keys")
	case errors.Is(err, fs.ErrNotExist):
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("is this a master? hactl bootstrap creates them; for a master of hactl dev, use --root DIR")
	}
	return err
}
