package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// Folder is a directory inside a destination, for many small files. Target.List does not look into it.
type Folder interface {
	// Put stores a file, which only appears if it is complete.
	Put(ctx context.Context, name string, data []byte) error
	// Names calls each with the names that sort after the given one, in order, until it returns false.
	Names(ctx context.Context, after string, each func(name string) bool) error
	// Open and Delete are as in Target.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	Delete(ctx context.Context, name string) error
}

// Folder implements Target.
func (d *dir) Folder(name string) Folder {
	return &subdir{dir: &dir{path: filepath.Join(d.path, name), url: d.url, keepFree: d.keepFree}, parent: d}
}

type subdir struct {
	*dir
	parent *dir
}

// roomForBackups is what a Folder leaves free on etcd's disk in addition, so that it cannot crowd out the
// next full backup.
const roomForBackups = 1 << 30

func (s *subdir) Put(ctx context.Context, name string, data []byte) error {
	if err := s.parent.prepare(); err != nil {
		return err
	}
	err := os.Mkdir(s.path, 0o700)
	if err == nil {
		err = atomicfile.SyncDir(s.parent.path)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return s.explain(err)
	}
	if err := s.checkRoom(int64(len(data)) + roomForBackups); err != nil {
		return err
	}
	if err := s.checkInodes(); err != nil {
		return err
	}
	return s.write(ctx, name, bytes.NewReader(data), int64(len(data)))
}

func (s *subdir) Names(_ context.Context, after string, each func(string) bool) error {
	if err := s.parent.checkMounted(); err != nil {
		return err
	}
	f, err := os.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return s.explain(err)
	}
	defer f.Close()
	var names []string
	for err == nil {
		var some []string
		some, err = f.Readdirnames(4096)
		for _, name := range some {
			if strings.HasPrefix(name, ".") {
				s.removeAbandoned(name)
			} else if name > after {
				names = append(names, name)
			}
		}
	}
	if !errors.Is(err, io.EOF) {
		return s.explain(err)
	}
	slices.Sort(names)
	for _, name := range names {
		if !each(name) {
			break
		}
	}
	return nil
}

// Folder implements Target.
func (b *bucket) Folder(name string) Folder {
	sub := *b
	sub.prefix = b.key(name)
	return subprefix{&sub}
}

// Versioned is a Folder in which deleted files may leave markers that slow down listings.
type Versioned interface{ MayBeVersioned() }

type subprefix struct{ *bucket }

var _ Versioned = subprefix{}

func (subprefix) MayBeVersioned() {}

func (s subprefix) Put(ctx context.Context, name string, data []byte) error {
	return s.explain(s.upload(ctx, s.key(name), bytes.NewReader(data), int64(len(data))))
}

func (s subprefix) Names(ctx context.Context, after string, each func(string) bool) error {
	o := minio.ListObjectsOptions{Prefix: s.prefix + "/"}
	if after != "" {
		o.StartAfter = o.Prefix + after
	}
	for object := range s.client.ListObjectsIter(ctx, s.name, o) {
		if object.Err != nil {
			return s.explain(object.Err)
		}
		if name := path.Base(object.Key); object.Key == s.key(name) && name > after && !each(name) {
			return nil
		}
	}
	return context.Cause(ctx) // the iterator may end without a word
}
