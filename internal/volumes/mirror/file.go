package mirror

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// A file is compared in chunks. While the writers run, each paceEvery bytes go to the disk before more are written, so that
// their own syncs do not wait behind ours.
const chunk, paceEvery = 256 << 10, 32 << 20

// open opens the file that info describes, and fails if the name has become another one.
func open(dir *os.Root, name string, info fs.FileInfo) (*os.File, error) {
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if now, err := f.Stat(); err != nil || !os.SameFile(now, info) || now.Mode().Type() != info.Mode().Type() {
		return nil, errors.Join(ErrModified, f.Close())
	}
	return f, nil
}

func (c *copier) file(ctx context.Context, dir *os.Root, info fs.FileInfo, to string) (err error) {
	from, err := open(dir, info.Name(), info)
	if err != nil {
		return err
	}
	defer from.Close()
	if !c.paused {
		if err := writeBack(from); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(to, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err = f.Truncate(info.Size()); err == nil && reflink(f, from) != nil {
		err = c.blocks(ctx, f, from, info.Size())
	}
	if err != nil {
		return err
	}
	return copyAttributes(from, info, to)
}

// blocks writes the chunks that differ. So holes stay holes.
func (c *copier) blocks(ctx context.Context, to, from *os.File, size int64) error {
	for at := int64(0); at < size && ctx.Err() == nil; at += chunk {
		n, err := from.ReadAt(c.theirs[:min(chunk, size-at)], at)
		if errors.Is(err, io.EOF) {
			return ErrModified
		}
		if err == nil {
			_, err = to.ReadAt(c.ours[:n], at)
		}
		c.Read += int64(n)
		if err == nil && !bytes.Equal(c.ours[:n], c.theirs[:n]) {
			err = c.write(to, c.theirs[:n], at)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (c *copier) write(to *os.File, data []byte, at int64) error {
	if c.credit <= 0 {
		if c.Room() < paceEvery {
			return ErrNoSpace
		}
		if !c.paused {
			if err := SyncDisk(c.Dir); err != nil {
				return err
			}
		}
		c.credit = paceEvery
	}
	c.credit -= max(len(data), os.Getpagesize())
	_, err := to.WriteAt(data, at)
	return err
}

// HasReflinks reports whether a mirror in dir takes no room of its own.
func HasReflinks(dir string) bool {
	var files [2]*os.File
	for i := range files {
		f, err := os.CreateTemp(dir, "")
		if err != nil {
			return false
		}
		defer os.Remove(f.Name())
		defer f.Close()
		files[i] = f
	}
	return reflink(files[0], files[1]) == nil
}

func copyLink(dir *os.Root, info fs.FileInfo, to string) error {
	target, err := dir.Readlink(info.Name())
	if err != nil {
		return err
	}
	st := info.Sys().(*syscall.Stat_t)
	return errors.Join(os.Symlink(target, to), os.Lchown(to, int(st.Uid), int(st.Gid)))
}

// copyAttributes copies owner, extended attributes, mode and time. A new owner would clear the next two.
func copyAttributes(from *os.File, info fs.FileInfo, to string) error {
	st, fd := info.Sys().(*syscall.Stat_t), int(from.Fd())
	err := os.Lchown(to, int(st.Uid), int(st.Gid))
	for _, name := range attributeNames(func(b []byte) (int, error) { return unix.Llistxattr(to, b) }) {
		err = errors.Join(err, unix.Lremovexattr(to, name))
	}
	for _, name := range attributeNames(func(b []byte) (int, error) { return unix.Flistxattr(fd, b) }) {
		err = errors.Join(err, unix.Lsetxattr(to, name, sized(func(b []byte) (int, error) { return unix.Fgetxattr(fd, name, b) }), 0))
	}
	return errors.Join(err, os.Chmod(to, info.Mode()), os.Chtimes(to, info.ModTime(), info.ModTime()))
}

// attributeNames leaves out those that belong to the machine, such as SELinux's labels.
func attributeNames(list func([]byte) (int, error)) (names []string) {
	for name := range strings.SplitSeq(string(sized(list)), "\x00") {
		if strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "system.posix_acl_") || name == "security.capability" {
			names = append(names, name)
		}
	}
	return names
}

// sized returns what a call writes that first tells its size. If that changes in between, so does the file's stamp.
func sized(call func([]byte) (int, error)) []byte {
	n, _ := call(nil)
	if n <= 0 {
		return nil
	}
	b := make([]byte, n)
	n, _ = call(b)
	return b[:max(n, 0)]
}
