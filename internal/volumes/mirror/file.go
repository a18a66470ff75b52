package mirror

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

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
	// With O_CREAT, fs.protected_regular refuses even root another user's file in a sticky directory.
	f, err := os.OpenFile(to, os.O_RDWR|syscall.O_NOFOLLOW, 0)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = os.OpenFile(to, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := c.content(ctx, f, from); err != nil {
		return err
	}
	return copyAttributes(from, info, to)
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
	return reflink(files[0], files[1], 0, 0) == nil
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
	modified, tooLate := unix.TimeToTimespec(info.ModTime()) // os.Chtimes ends with the year 2262
	return errors.Join(err, tooLate, os.Chmod(to, info.Mode()), unix.UtimesNano(to, []unix.Timespec{modified, modified}))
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
