package binaries

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/kube/eviction"
)

// Names returns the names of a master's binaries.
func Names() []string { return slices.Clone(masterPrograms) }

const (
	// maxUnpacked is the largest binary that is taken from an archive; kube-apiserver has about 100 MB.
	maxUnpacked = 256 << 20
	// leaveFree is the space that unpacking does not use, because etcd may share the file system.
	leaveFree = 256 << 20
)

// Open returns the directory with the binaries in from, a directory or an archive. An archive is
// unpacked below the existing directory scratch, which must allow execution, until done is called.
func Open(ctx context.Context, from, scratch string) (dir string, done func(), err error) {
	if isArchive, err := isFile(from); err != nil || !isArchive {
		return Unpacked(from), func() {}, err
	}
	if dir, done, err = tempDir(scratch); err != nil {
		return "", nil, err
	}
	if err := unpack(ctx, from, dir); err != nil {
		done()
		return "", nil, err
	}
	return dir, done, nil
}

// isFile tells an archive from a directory, and returns an error if from is neither.
func isFile(from string) (bool, error) {
	fi, err := os.Stat(from)
	if about, ok := errors.AsType[*fs.PathError](err); ok { // from may be a mistyped address
		return false, exitcode.Errorf(exitcode.Usage, "%s: %w", Redacted(from), about.Err).WithHint(wantArchive)
	}
	return err == nil && !fi.IsDir(), err
}

const wantArchive = "use --from with kubernetes-server-linux-*.tar.gz, or a directory that contains Kubernetes' binaries"

// tempDir creates a directory in parent that is locked until done removes it. It first removes
// those that killed commands have left.
func tempDir(parent string) (dir string, done func(), err error) {
	const pattern = ".hactl-unpacked-*"
	stale, _ := filepath.Glob(filepath.Join(parent, pattern)) // fails only for an invalid pattern
	for _, dir := range stale {
		if unlock, err := alone(dir); err == nil {
			_ = mounts.Remove(dir) // it may be another user's
			unlock()
		}
	}
	if dir, err = os.MkdirTemp(parent, pattern); err != nil {
		return "", nil, err
	}
	unlock, err := alone(dir)
	if err != nil {
		return "", nil, err
	}
	return dir, func() { _ = os.RemoveAll(dir); unlock() }, nil
}

// unpack extracts a master's binaries into dir, from an archive such as Kubernetes'
// kubernetes-server-linux-amd64.tar.gz. A checksum beside the archive must match.
func unpack(ctx context.Context, archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err = copyVerified(archive, io.Discard, f); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err == nil {
		err = extract(ctx, bufio.NewReader(f), dir)
	}
	if err != nil && ctx.Err() == nil {
		return exitcode.Errorf(exitcode.Failed, "unpack %s: %w", archive, err).WithHint(wantArchive)
	}
	return err
}

func extract(ctx context.Context, in *bufio.Reader, dir string) (err error) {
	const tarMagic, tarMagicAt = "ustar", 257
	var plain io.Reader = in
	if head, _ := in.Peek(tarMagicAt + len(tarMagic)); !bytes.HasSuffix(head, []byte(tarMagic)) { // some browsers decompress downloads
		if plain, err = gzip.NewReader(in); err != nil {
			return fmt.Errorf("it is not a .tar.gz: %w", err)
		}
	}
	plain = bounded.Reader(ctx, plain)
	missing := Names()
	for files := tar.NewReader(plain); ; {
		file, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		at := slices.Index(missing, path.Base(file.Name))
		if at < 0 || file.Typeflag != tar.TypeReg {
			continue
		}
		if err := extractFile(filepath.Join(dir, missing[at]), files, file.Size); err != nil {
			return fmt.Errorf("%s: %w", missing[at], err)
		}
		missing = slices.Delete(missing, at, at+1)
	}
	if len(missing) > 0 {
		return fmt.Errorf("it has no %s", strings.Join(missing, ", "))
	}
	_, err = io.Copy(io.Discard, plain) // gzip's checksum is at the end
	return err
}

func extractFile(path string, from io.Reader, size int64) error {
	if size > maxUnpacked {
		return fmt.Errorf("it has %d MiB, but no binary of Kubernetes has more than %d", size>>20, maxUnpacked>>20)
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(filepath.Dir(path), &disk); err != nil {
		return err
	}
	reserve := max(leaveFree, eviction.Reserve(filepath.Dir(path)))
	if free := int64(disk.Bavail) * int64(disk.Bsize); size > 1<<20 && free-size < reserve { //nolint:unconvert // 32-bit machines have other types
		return fmt.Errorf("it has %d MiB, but only %d are free in %s, and %d must stay free", size>>20, free>>20, filepath.Dir(path), reserve>>20)
	}
	content := bufio.NewReader(from)
	head, err := content.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if string(head) != "\x7fELF" && !bytes.HasPrefix(head, []byte("#!")) {
		return errors.New("it is not a Linux executable")
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(atomicfile.NewPacedWriter(f), content)
	return errors.Join(err, f.Close())
}
