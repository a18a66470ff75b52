package job

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// The next test restore removes what a killed one left, but not the directory of one that is still
// running.
func TestScratchIsRemoved(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	dir := l.TestRestoreDir()
	earlier := filepath.Join(l.State(), scratchPrefix+"1")
	left, busy, fresh := filepath.Join(dir, scratchPrefix+"1"), filepath.Join(dir, scratchPrefix+"2"), filepath.Join(dir, scratchPrefix+"3")
	for _, path := range []string{earlier, left, busy, fresh} {
		must.Do(t, os.MkdirAll(filepath.Join(path, "data"), 0o700))
	}
	old := time.Now().Add(-time.Hour)
	must.Do(t, errors.Join(os.Chtimes(earlier, old, old), os.Chtimes(left, old, old), os.Chtimes(busy, old, old)))
	lock := must.Get(lockDirectory(busy))(t)
	defer lock.Close()
	must.Do(t, ClearScratch(l))
	for path, want := range map[string]bool{earlier: false, left: false, busy: true, fresh: true} {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s is there: %v, want %v", path, err == nil, want)
		}
	}
}

// share is a place whose server answers in different ways.
type share struct {
	backup.Target
	put  func(ctx context.Context, r io.ReaderAt) error
	list func(ctx context.Context) error
}

func (s *share) String() string { return "dir:///share" }

func (s *share) Put(ctx context.Context, _ string, r io.ReaderAt, _ int64) error {
	return s.put(ctx, r)
}

func (s *share) List(ctx context.Context) ([]backup.Entry, error) { return nil, s.list(ctx) }

// A place that accepts no data for a long time has failed, whether or not the call returns. A
// slow one has not.
func TestPlacesThatHang(t *testing.T) {
	data := bytes.NewReader(make([]byte, 1000))
	var release chan struct{} // made in each bubble
	for name, c := range map[string]struct {
		put  func(ctx context.Context, r io.ReaderAt) error
		want string
		took time.Duration
	}{
		"slow": {func(_ context.Context, r io.ReaderAt) error {
			for at := range int64(100) {
				time.Sleep(stalled * 9 / 10)
				if _, err := r.ReadAt(make([]byte, 1), at); err != nil {
					return err
				}
			}
			return nil
		}, "", 90 * stalled},
		"stuck": {func(ctx context.Context, _ io.ReaderAt) error {
			<-ctx.Done()
			return context.Cause(ctx)
		}, "no byte", stalled},
		"stuck for ever": {func(context.Context, io.ReaderAt) error { <-release; return nil }, "no byte", stalled * 5 / 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			release = make(chan struct{})
			defer close(release)
			began := time.Now()
			err := Put(t.Context(), &share{put: c.put}, "x", data, 1000)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || time.Since(began) != c.took {
				t.Errorf("%s: %v after %v, want %q after %v", name, err, time.Since(began), c.want, c.took)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		_, err := List(t.Context(), &share{list: func(context.Context) error { <-release; return nil }})
		if err == nil || !strings.Contains(err.Error(), "dir:///share: no answer") {
			t.Errorf("a list that never comes: %v", err)
		}
		away := errors.New("away")
		if _, err := List(t.Context(), &share{list: func(context.Context) error { return away }}); !errors.Is(err, away) {
			t.Errorf("a list that fails: %v", err)
		}
	})
}
