// Package snapshot opens etcd snapshots in the forms in which tools write them and people pass them: a
// file, a pipe or a member's data directory; plain, compressed, or in an archive.
package snapshot

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// File is an unpacked snapshot, or a member's database. Close it after use.
type File struct {
	*os.File
	Size int64
	Made time.Time // zero: unknown
}

// HeadSize is how many of the first bytes Recognize needs.
const HeadSize = 512

// formatOf returns the name of the format that begins with head; empty: none that we know.
func formatOf(head []byte) string {
	for _, f := range []struct {
		name  string
		at    int
		magic string
	}{
		{"bolt", 16, "\xed\xda\x0c\xed"}, {"gzip", 0, "\x1f\x8b"}, {"zstd", 0, "\x28\xb5\x2f\xfd"}, {"bzip2", 0, "BZh"},
		{"xz", 0, "\xfd7zXZ"}, {"lz4", 0, "\x04\x22\x4d\x18"}, {"zip", 0, "PK\x03\x04"}, {"tar", 257, "ustar"},
	} {
		if len(head) > f.at && bytes.HasPrefix(head[f.at:], []byte(f.magic)) {
			return f.name
		}
	}
	return ""
}

// Recognize reports whether what begins with head may be or contain a snapshot. A backup does not.
func Recognize(head []byte) bool { return formatOf(head) != "" }

// InDirectory returns the database in a member's data directory; empty if dir is none.
func InDirectory(dir string) string {
	for _, name := range []string{"member/snap/db", "snap/db", "db"} {
		if fi, err := os.Stat(filepath.Join(dir, name)); err == nil && fi.Mode().IsRegular() {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// Room returns how many more bytes may be written in dir.
type Room func(dir string) (int64, error)

// Open opens the snapshot in a regular file. A packed one is unpacked as by Read.
func Open(ctx context.Context, path, dir string, room Room) (*File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	fi, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r := bufio.NewReader(io.NewSectionReader(f, 0, fi.Size()))
	if head, _ := r.Peek(HeadSize); formatOf(head) == "bolt" { // Read reports an error
		return &File{f, fi.Size(), fi.ModTime()}, nil
	}
	defer f.Close()
	s, err := Read(ctx, r, dir, room)
	if err == nil && s.Made.IsZero() {
		s.Made = fi.ModTime()
	}
	return s, err
}

// Read unpacks the snapshot in r into a file without a name in dir, which disappears when it is closed.
// An archive must contain exactly one database.
func Read(ctx context.Context, r io.Reader, dir string, room Room) (*File, error) {
	u := &unpacker{dir: dir, room: room}
	err := u.unpack(ctx, bufio.NewReader(r), "", time.Time{}, 0)
	if err == nil && u.found == nil {
		err = exitcode.Errorf(exitcode.Usage, "it contains no etcd snapshot").
			WithHint("pass the file that etcdctl snapshot save wrote, or a backup as hactl wrote it")
	}
	if err != nil && u.found != nil {
		return nil, errors.Join(err, u.found.Close())
	}
	return u.found, err
}

type unpacker struct {
	dir   string
	room  Room
	found *File
	name  string // of found, in its archive
}

// deepest is how many formats may be nested, as in a .tar.gz of a .db.zip.
const deepest = 4

func (u *unpacker) unpack(ctx context.Context, r *bufio.Reader, name string, made time.Time, depth int) error {
	entry := func(content io.Reader, name string, made time.Time) error {
		if depth == deepest {
			return nil
		}
		return u.unpack(ctx, bufio.NewReader(content), name, made, depth+1)
	}
	stream := func(content io.Reader) error {
		if err := entry(content, name, made); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, content) // the checksum is at the end
		return damaged(err)
	}
	head, err := r.Peek(HeadSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return damaged(err)
	}
	switch format := formatOf(head); format {
	case "bolt":
		if u.found != nil {
			return exitcode.Errorf(exitcode.Usage, "it contains several databases: %.200q and %.200q", u.name, name).
				WithHint("unpack it, and pass the one that you mean")
		}
		if u.found, err = u.spool(ctx, r); err == nil {
			u.found.Made, u.name = made, name
		}
		return err
	case "gzip":
		z, err := gzip.NewReader(r)
		if err != nil {
			return damaged(err)
		}
		return stream(z)
	case "zstd":
		z, err := zstd.NewReader(r)
		if err != nil {
			return damaged(err)
		}
		defer z.Close()
		return stream(z)
	case "bzip2":
		return stream(bzip2.NewReader(r))
	case "tar":
		return eachInTar(r, entry)
	case "zip":
		whole, err := u.spool(ctx, r)
		if err != nil {
			return err
		}
		defer whole.Close()
		return eachInZip(whole, entry)
	case "xz", "lz4":
		if name == "" {
			return exitcode.Errorf(exitcode.Usage, "it is compressed with %s, which hactl does not read", format).WithHint("%s -d FILE, then pass the result", format)
		}
	}
	return nil
}

func damaged(err error) error {
	if err == nil {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "it is damaged or truncated: %w", err).WithHint("copy it again, or use another snapshot")
}

type visit func(content io.Reader, name string, made time.Time) error

func eachInTar(r io.Reader, entry visit) error {
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return damaged(err)
		}
		if err := entry(archive, h.Name, h.ModTime); err != nil {
			return err
		}
	}
}

func eachInZip(f *File, entry visit) error {
	archive, err := zip.NewReader(f, f.Size)
	if err != nil {
		return damaged(err)
	}
	for _, e := range archive.File {
		content, err := e.Open()
		if err != nil {
			return damaged(err)
		}
		if err := errors.Join(entry(content, e.Name, e.Modified), content.Close()); err != nil {
			return err
		}
	}
	return nil
}

// spoolStep is how much is written between two checks of the free space.
const spoolStep = 16 << 20

func (u *unpacker) spool(ctx context.Context, r io.Reader) (*File, error) {
	f, err := os.CreateTemp(u.dir, ".hactl-snapshot-*")
	if err != nil {
		return nil, fmt.Errorf("unpack it: %w", err)
	}
	out := &File{File: f}
	for err = os.Remove(f.Name()); err == nil; err = ctx.Err() {
		var room, n int64
		if room, err = u.room(u.dir); err == nil && room < spoolStep {
			err = exitcode.Errorf(exitcode.Refused, "unpack it in %s: %w", u.dir, backup.ErrFull).WithHint("unpack it on another disk, and pass the result")
		}
		if err != nil {
			break
		}
		n, err = io.CopyN(f, r, spoolStep)
		out.Size += n
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			err = damaged(err)
			break
		}
	}
	return nil, errors.Join(err, f.Close())
}

// Reader returns a reader of the whole file, independent of others.
func (f *File) Reader() io.Reader { return io.NewSectionReader(f, 0, f.Size) }

// ID identifies the content, by its size and its hash. A snapshot ends with that; a member's database
// has none, and is read.
func (f *File) ID() (string, error) {
	const shown, pageDivisor = 8, 512
	end := make([]byte, shown)
	var err error
	if f.Size%pageDivisor == sha256.Size {
		_, err = f.ReadAt(end, f.Size-shown)
	} else {
		h := sha256.New()
		_, err = io.Copy(h, f.Reader())
		end = h.Sum(nil)[sha256.Size-shown:]
	}
	return fmt.Sprintf("snapshot-%d-%x", f.Size, end), err
}
