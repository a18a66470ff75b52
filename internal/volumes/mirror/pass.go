package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/linux"
)

// entry is what the mirror has of a file. The index is a tree of them.
type entry struct {
	Type     uint32 // as in st_mode; 0: the mirror has nothing that can be used
	Stamp    stamp  // of the source; zero: it must be copied again
	Children map[string]*entry

	cost time.Duration // of its last copy in this Update, without the waits that a pause leaves out
}

type stamp struct {
	Inode   uint64
	Changed int64 // ctime, which no program can set
}

func stampOf(info fs.FileInfo) stamp {
	st := info.Sys().(*syscall.Stat_t)
	return stamp{st.Ino, linux.ChangeTime(st)}
}

// settled reports whether a change after now would get another stamp. The kernel's clock for files is coarse, and some
// filesystems only keep seconds.
func (s stamp) settled(now time.Time) bool {
	tick := 50 * time.Millisecond
	if s.Changed%int64(time.Second) == 0 {
		tick = 2 * time.Second
	}
	return now.Sub(time.Unix(0, s.Changed)).Abs() > tick
}

// copier is the state of an Update's passes.
type copier struct {
	Mirror
	Result
	paused       bool
	reflinks     bool
	credit       int           // the bytes that may be written before the next check of the disk
	waited       time.Duration // the sum of the waits that a pause leaves out
	ours, theirs []byte
}

func newCopier(m Mirror) *copier {
	return &copier{Mirror: m, reflinks: HasReflinks(m.Dir), ours: make([]byte, chunk), theirs: make([]byte, chunk)}
}

func (c *copier) pass(ctx context.Context, top *entry) error {
	c.At, c.Files, c.changes = time.Now(), 0, 0
	source, err := os.OpenRoot(c.Source)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Lstat(".")
	if err != nil {
		return err
	}
	return c.update(ctx, source, info, filepath.Join(c.Dir, Data), top)
}

// update makes the path to a copy of the file in dir that info describes.
func (c *copier) update(ctx context.Context, dir *os.Root, info fs.FileInfo, to string, e *entry) (err error) {
	kind, found := uint32(info.Sys().(*syscall.Stat_t).Mode&syscall.S_IFMT), stampOf(info)
	changed, settled := found != e.Stamp, found.settled(time.Now())
	if !c.paused && !changed && !intact(to, info) {
		changed, e.Type = true, 0
	}
	changedLink := changed && kind == syscall.S_IFLNK
	if kind != e.Type || changedLink { // so nothing is ever written through a link
		*e = entry{}
		if err := removeAll(to); err != nil {
			return err
		}
	}
	e.Type, e.Stamp = kind, (stamp{})
	if changed {
		c.changes++
	}
	switch {
	case info.IsDir():
		err = c.directory(ctx, dir, info, to, e, changed)
	case !changed:
	case kind == syscall.S_IFLNK:
		err = copyLink(dir, info, to)
	default:
		began, waited := time.Now(), c.waited
		err = c.file(ctx, dir, info, to)
		e.cost = time.Since(began) - (c.waited - waited)
	}
	wasRead := changed || info.IsDir()
	if err == nil && c.paused && wasRead {
		err = c.checkUnchanged(dir, info)
	}
	showsChanges := settled && !c.paused // see flush, which a pause has no time for
	if upToDate := !changed || showsChanges; err == nil && upToDate {
		e.Stamp = found
	}
	return err
}

// intact reports whether nobody has removed or changed a file of the mirror.
func intact(path string, source fs.FileInfo) bool {
	info, err := os.Lstat(path)
	same := err == nil && info.Size() == source.Size() && info.ModTime().Equal(source.ModTime())
	onlyMustExist := err == nil && !source.Mode().IsRegular()
	return same || onlyMustExist
}

// checkUnchanged fails if a file has changed since the pass began.
func (c *copier) checkUnchanged(dir *os.Root, before fs.FileInfo) error {
	after, err := dir.Lstat(before.Name())
	at := time.Unix(0, stampOf(before).Changed)
	duringPass := at.After(c.At) && at.Before(time.Now())
	if err != nil || stampOf(after) != stampOf(before) || duringPass {
		return fmt.Errorf("%w: %q", ErrModified, before.Name())
	}
	return nil
}

func (c *copier) directory(ctx context.Context, parent *os.Root, info fs.FileInfo, to string, e *entry, changed bool) error {
	dir, err := parent.OpenRoot(info.Name() + "/.") // this does not wait if it has become a pipe
	if err != nil {
		return err
	}
	defer dir.Close()
	f, err := open(dir, ".", info)
	if err != nil {
		return err
	}
	defer f.Close()
	names, err := f.Readdirnames(0)
	if err = errors.Join(err, os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	if e.Children == nil {
		e.Children = map[string]*entry{}
	}
	before, present := c.changes, make(map[string]bool, len(names))
	for _, name := range names {
		if present[name], err = c.child(ctx, dir, name, to, e); err != nil {
			return err
		}
	}
	for name := range e.Children {
		if present[name] {
			continue
		}
		c.changes++
		e.Children[name] = &entry{}
		if err := removeAll(filepath.Join(to, name)); err != nil {
			return err
		}
		delete(e.Children, name)
	}
	if !changed && c.changes == before {
		return nil
	}
	return copyAttributes(f, info, to)
}

// child updates one name of a directory, and reports whether the mirror has it.
func (c *copier) child(ctx context.Context, dir *os.Root, name, to string, parent *entry) (bool, error) {
	info, err := dir.Lstat(name)
	if err == nil {
		if info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return false, nil
		}
		if !info.IsDir() {
			c.Files++
		}
		if parent.Children[name] == nil {
			parent.Children[name] = &entry{}
		}
		err = c.update(ctx, dir, info, filepath.Join(to, name), parent.Children[name])
	}
	inFlux := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, ErrModified)
	if inFlux && !c.paused { // a later pass sees what the file has become
		c.changes++
		return false, nil
	}
	return true, cmp.Or(err, ctx.Err())
}
