// Package restic runs restic, 0.14 or later, on the repository of one volume.
//
// Only one node writes to a repository, with one restic at a time. So a lock in its way is that of a dead writer.
// A snapshot only counts once it has the tag "complete", because restic also saves one after it has failed to read files.
package restic

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
)

// ErrNoRepository is returned when the storage answers that the repository does not exist.
var ErrNoRepository = errors.New("there is no repository")

// Store is where the repositories are.
type Store struct {
	URL    string   `json:"url"` // as restic takes it
	Env    []string `json:"env,omitempty"`
	CA     []byte   `json:"ca,omitempty"`
	Lookup string   `json:"lookup,omitempty"` // restic's s3.bucket-lookup
}

// Password returns that of a volume's repository. It reveals neither the recovery key nor another volume's password.
func Password(recoveryKey, volume string) string { return digest(recoveryKey + " " + volume) }

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// Repository has the copies of a volume that were made under one recovery key. restic cannot change the key of its data.
type Repository struct {
	Store
	Volume, Password string
	Dir              string // where restic runs, and has its cache
}

// String returns its location.
func (r Repository) String() string { return r.URL + "/" + r.Volume + "/" + digest(r.Password)[:8] }

// Digest identifies its location, without revealing it.
func (r Repository) Digest() string { return digest(r.String())[:16] }

var absent = regexp.MustCompile(`unable to open config file: .*(no such file or directory|key does not exist)|repository does not exist`)

// skipped matches the warning about a snapshot that restic cannot read, after which it goes on and exits with 0.
var skipped = regexp.MustCompile(`(could not load snapshot |Ignoring ")[0-9a-f]{8}.*`)

// locked also matches a lock that a power cut has torn.
var locked = regexp.MustCompile(`unable to create lock|invalid lock file`)

// run runs a command, once more if a lock was in its way.
func (r Repository) run(ctx context.Context, stdout io.Writer, args ...string) error {
	err := r.once(ctx, stdout, args...)
	if err == nil || !locked.MatchString(err.Error()) {
		return err
	}
	if err := r.once(ctx, nil, "unlock", "--remove-all"); err != nil {
		return err
	}
	return r.once(ctx, stdout, args...)
}

func (r Repository) once(ctx context.Context, stdout io.Writer, args ...string) error {
	if _, err := exec.LookPath("restic"); err != nil {
		return fmt.Errorf("%w; hactl apply installs it", err)
	}
	argv := slices.Concat([]string{"restic", "--quiet"}, args)
	if r.Lookup != "" {
		argv = append(argv, "-o", "s3.bucket-lookup="+r.Lookup)
	}
	if r.CA != nil {
		if err := os.WriteFile(filepath.Join(r.Dir, "ca.crt"), r.CA, 0o600); err != nil {
			return err
		}
		argv = append(argv, "--cacert", "ca.crt")
	}
	var said tail
	cmd := exec.CommandContext(ctx, "nice", argv...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.Dir, stdout, &said
	cmd.Env = slices.Concat(r.Env, []string{
		"RESTIC_REPOSITORY=" + r.String(), "RESTIC_PASSWORD=" + r.Password, "RESTIC_CACHE_DIR=" + filepath.Join(r.Dir, "cache"),
		"PATH=" + os.Getenv("PATH"), "TMPDIR=" + r.Dir, "TZ=UTC", "GOMAXPROCS=2", // its buffers grow with the processors
	})
	switch err := cmd.Run(); {
	case err == nil && skipped.Match(said):
		return fmt.Errorf("restic %s: %s; if that lasts, give up this copy: move its file out of %s/snapshots", args[0], skipped.Find(said), r)
	case err == nil:
		return nil
	case absent.Match(said):
		return ErrNoRepository
	default:
		err = fmt.Errorf("restic %s: %w: %s", args[0], err, bytes.Join(bytes.Fields(said), []byte(" ")))
		if outdated := CheckVersion(ctx); outdated != nil {
			return fmt.Errorf("%w: %w", outdated, err)
		}
		return err
	}
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-1000):]
	return len(p), nil
}
