package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// Target is a destination for backups: a directory, or a prefix in a bucket.
type Target interface {
	// String is its URL, without secrets.
	String() string
	// Put stores size bytes of r under name. The backup only appears there if it is complete.
	Put(ctx context.Context, name string, r io.ReaderAt, size int64) error
	// List returns the backups there, the newest first.
	List(ctx context.Context) ([]Entry, error)
	// Open reads a backup; ErrNotFound, wrapped, if it does not exist.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Delete removes a backup; a missing one is not an error.
	Delete(ctx context.Context, name string) error
	// Folder returns a folder in it, which need not exist yet.
	Folder(name string) Folder
}

// Options are settings that are not part of a URL.
type Options struct {
	S3 S3
	// Memory is a file in which this machine records the directories that it has used, to distinguish
	// new directories from those whose file system is not mounted. Empty: record nothing.
	Memory string
	// KeepFree are directories whose disks must not be filled: etcd's.
	KeepFree []string
	// Under maps the path of a dir:// URL to the real path. Nil: use it as it is.
	Under func(path string) string
	// Typed means that a person typed the destination in order to find backups there: then a missing
	// directory is a mistake, and not just empty.
	Typed bool
}

var errPassword = exitcode.Errorf(exitcode.Usage, "a destination's URL must hold no user and password").
	WithHint("s3://bucket/prefix, with the keys in etcd.backup.s3.credentialsFile, or in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")

// NewTarget returns the destination for a URL: dir:///directory or s3://bucket/prefix.
func NewTarget(text string, o Options) (Target, error) {
	d, err := config.ParseDestination(text)
	switch {
	case errors.Is(err, config.ErrLogin):
		return nil, errPassword
	case err != nil:
		return nil, exitcode.Errorf(exitcode.Usage, "destination %q: %w", text, err).WithHint("dir:///var/backups/hactl or s3://bucket/prefix")
	case d.Bucket != "":
		return newBucket(text, d.Bucket, d.Path, o.S3)
	case o.Under != nil:
		d.Path = o.Under(d.Path)
	}
	return &dir{path: d.Path, url: text, memory: o.Memory, keepFree: o.KeepFree, typed: o.Typed}, nil
}

// OpenAny opens one backup: a file, "-" (stdin), or one in a destination, such as
// s3://bucket/prefix/NAME. For a destination alone, it opens the newest complete backup there.
func OpenAny(ctx context.Context, from string, stdin io.Reader, o Options) (io.ReadCloser, error) {
	if from == "-" {
		return interruptible(ctx, io.NopCloser(stdin)), nil
	}
	if !strings.Contains(from, "://") {
		f, err := os.Open(from)
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Failed, "open the backup: %w", err).
				WithHint("hactl backup ls lists backups; you can also use a file, a pipe (-), dir:///directory or s3://bucket/prefix")
		}
		if fi, err := f.Stat(); err == nil && fi.Mode().IsRegular() {
			return Watch(ctx, f), nil // it may be on a share
		}
		return interruptible(ctx, f), nil
	}
	destination, name := from, ""
	if i := strings.LastIndexByte(from, '/'); strings.HasSuffix(from, ".tar.zst.age") {
		destination, name = from[:i], from[i+1:]
	}
	o.Typed = true
	t, err := NewTarget(destination, o)
	if err != nil {
		return nil, err
	}
	if name == "" {
		newest, err := Newest(ctx, t)
		if err != nil {
			return nil, err
		}
		name = newest.Name
	}
	return t.Open(ctx, name)
}

// Newest returns the backup in t that Choose picks.
func Newest(ctx context.Context, t Target) (Entry, error) {
	all, err := t.List(ctx)
	if err != nil {
		return Entry{}, err
	}
	e, err := Choose(all)
	if err != nil {
		return Entry{}, fmt.Errorf("%s: %w", t, err)
	}
	return e, nil
}

// Choose returns the newest complete backup. A restored cluster continues with another id; but if
// two clusters make backups at the same time, even if one is a copy of the other, Choose refuses
// to guess. ErrNotFound, wrapped, if there is none.
func Choose(all []Entry) (Entry, error) {
	whole := slices.DeleteFunc(slices.Clone(all), func(e Entry) bool { return !e.Whole })
	if len(whole) == 0 {
		return Entry{}, ErrNotFound
	}
	newestFirst(whole)
	best := whole[0]
	began := best.Made
	for _, e := range whole {
		if e.ID == best.ID && e.Made.Before(began) {
			began = e.Made
		}
	}
	for _, e := range whole {
		competes := e.Cluster != best.Cluster || e.Made.After(began)
		if e.ID != best.ID && competes {
			return Entry{}, exitcode.Errorf(exitcode.Refused, "there are backups of two clusters, such as %s and %s", best.Name, e.Name).
				WithHint("hactl backup ls, then run the same command with the right one, as DESTINATION/NAME")
		}
	}
	return best, nil
}
