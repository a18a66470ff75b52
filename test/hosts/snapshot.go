package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/hactl/hactl/test/hosts/internal/labdir"
)

// Snapshot is a copy of a lab's disks. It has a folder and a lock like a lab, so the next Up removes it
// if its process has died.
type Snapshot struct {
	dir  string
	lock *os.File
}

// Disks returns the value for Config.Disks, which is empty for a nil Snapshot.
func (s *Snapshot) Disks() string {
	if s == nil {
		return ""
	}
	return filepath.Join(s.dir, "disks")
}

// Remove removes the copy.
func (s *Snapshot) Remove(ctx context.Context) error {
	return errors.Join(labdir.Remove(ctx, s.dir), s.lock.Close())
}

// Save cuts the power of all hosts, and copies their disks.
func (l *Lab) Save(ctx context.Context) (*Snapshot, error) {
	root, err := labdir.LockRoot(filepath.Dir(l.dir))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	dir, err := os.MkdirTemp(filepath.Dir(l.dir), "snapshot-")
	if err != nil {
		return nil, err
	}
	lock, err := labdir.Create(dir)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{dir, lock}
	if err := l.saveTo(ctx, s.Disks()); err != nil {
		return nil, errors.Join(err, s.Remove(ctx))
	}
	return s, nil
}

func (l *Lab) saveTo(ctx context.Context, dir string) error {
	for _, h := range l.hosts { // so that none reacts to the loss of another
		if err := h.Freeze(ctx); err != nil {
			return err
		}
	}
	for _, h := range l.hosts {
		to := filepath.Join(dir, h.name)
		if err := errors.Join(h.PowerOff(ctx), os.MkdirAll(to, 0o755)); err != nil {
			return err
		}
		parts := []string{filepath.Join(l.dir, h.name, "upper")}
		if len(l.state.Volumes) > 0 {
			parts = append(parts, filepath.Join(l.dir, h.name, "volumes"))
		}
		if err := copyAll(ctx, to, parts...); err != nil {
			return err
		}
	}
	return nil
}

// copyDisks copies a snapshot, if there is one, into a new lab's directory.
func copyDisks(ctx context.Context, snapshot, lab string) error {
	if snapshot == "" {
		return nil
	}
	return errors.Join(copyAll(ctx, lab, snapshot+"/."), os.Chmod(lab, 0o700))
}

// copyAll keeps owners, and the device files and attributes with which an overlay marks deletions.
func copyAll(ctx context.Context, dir string, files ...string) error {
	args := append([]string{"--archive", "--sparse=always", "--target-directory", dir}, files...)
	if out, err := exec.CommandContext(ctx, "cp", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("copy disks: %w: %s", err, out)
	}
	return nil
}
