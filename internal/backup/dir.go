package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// dir is a directory, which can be on a mounted share.
type dir struct {
	path, url string
	memory    string   // see Options.Memory
	keepFree  []string // see Options.KeepFree
	typed     bool     // see Options.Typed
}

// marker is a file in every directory of backups. A directory without it is new, or its file system is
// not mounted.
const marker = ".hactl-backups"

func (d *dir) String() string { return d.url }

// Put implements Target.
func (d *dir) Put(ctx context.Context, name string, r io.ReaderAt, size int64) error {
	if err := d.prepare(); err != nil {
		return err
	}
	d.sweep()
	if err := d.checkRoom(size); err != nil {
		return err
	}
	return d.write(ctx, name, r, size)
}

// write creates a file that only appears once it is complete.
func (d *dir) write(ctx context.Context, name string, r io.ReaderAt, size int64) error {
	f, err := os.CreateTemp(d.path, "."+name+".tmp-*") // 0600
	if err != nil {
		return d.explain(err)
	}
	defer func() {
		_ = f.Close()
		_ = os.Remove(f.Name()) // no effect after the file was renamed
	}()
	if _, err := io.Copy(atomicfile.NewPacedWriter(f), bounded.Reader(ctx, io.NewSectionReader(r, 0, size))); err != nil {
		return d.explain(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return d.explain(err)
	}
	if err := os.Rename(f.Name(), filepath.Join(d.path, name)); err != nil {
		return d.explain(err)
	}
	return d.explain(atomicfile.SyncDir(d.path))
}

func (d *dir) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return exitcode.Errorf(exitcode.Failed, "%s: %w: %w", d, ErrFull, err).
			WithHint("free some space there, or keep fewer backups: reduce etcd.backup.keep, then hactl backup prune")
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return exitcode.Errorf(exitcode.Failed, "%s: %w", d, err).WithHint("check that root can write to it here: ls -ld %s", d.path)
	}
	return exitcode.Errorf(exitcode.Failed, "%s: %w", d, err).WithHint("check what is there: ls -ld %s", d.path)
}

// sweep removes incomplete files of programs that were killed.
func (d *dir) sweep() {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return // the next write will report the error
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") && strings.Contains(e.Name(), ".tar.zst.age.tmp-") {
			d.removeAbandoned(e.Name())
		}
	}
}

// removeAbandoned removes a file if it is the incomplete one of a program that was killed.
func (d *dir) removeAbandoned(name string) {
	file := filepath.Join(d.path, name)
	if fi, err := os.Lstat(file); err == nil && strings.Contains(name, ".age.tmp-") && time.Since(fi.ModTime()) > time.Hour {
		_ = os.Remove(file) // the next listing tries again
	}
}

// List implements Target.
func (d *dir) List(context.Context) ([]Entry, error) {
	if err := d.checkMounted(); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		if d.typed {
			return nil, exitcode.Errorf(exitcode.Failed, "%s: %w: there is no such directory", d, ErrNotFound).
				WithHint("hactl backup ls without an argument lists the configured destinations")
		}
		return nil, nil
	}
	if err != nil {
		return nil, d.explain(err)
	}
	var all []Entry
	for _, f := range files {
		if _, ok := ParseName(f.Name(), 0); !ok {
			continue
		}
		fi, err := f.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted in the meantime
		}
		if err != nil {
			return nil, d.explain(err)
		}
		if e, _ := ParseName(f.Name(), fi.Size()); fi.Mode().IsRegular() {
			all = append(all, e)
		}
	}
	newestFirst(all)
	return all, nil
}

// Open implements Target.
func (d *dir) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := d.checkMounted(); err != nil {
		return nil, err
	}
	f, err := os.Open(filepath.Join(d.path, filepath.Base(name)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s in %s", ErrNotFound, name, d)
	}
	if err != nil {
		return nil, d.explain(err)
	}
	return Watch(ctx, f), nil
}

// Delete implements Target.
func (d *dir) Delete(_ context.Context, name string) error {
	return d.explain(ondisk.Remove(filepath.Join(d.path, filepath.Base(name))))
}
