package chain

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/test/must"
)

// withMarkers counts the delete markers that its listings pass.
type withMarkers struct {
	backup.Folder
	markers sync.Map
	passed  int
	locked  int64 // the first revision of a piece that cannot be deleted
}

func (*withMarkers) MayBeVersioned() {}

func (f *withMarkers) Put(ctx context.Context, name string, data []byte) error {
	_ = f.Folder.Delete(ctx, name) // a bucket overwrites
	return f.Folder.Put(ctx, name, data)
}

func (f *withMarkers) Delete(ctx context.Context, name string) error {
	if n, _ := parseName(name); n.First == f.locked {
		return errors.New("access denied")
	}
	f.markers.Store(name, true)
	return f.Folder.Delete(ctx, name)
}

func (f *withMarkers) Names(ctx context.Context, after string, each func(string) bool) error {
	for name := range f.markers.Range {
		if name.(string) > after {
			f.passed++
		}
	}
	return f.Folder.Names(ctx, after, each)
}

func TestPruningPassesNoDeleteMarkers(t *testing.T) {
	s := newStore(t)
	for first := int64(1); first < 80; first += 10 {
		s.add(first, first+9)
	}
	f := &withMarkers{Folder: FolderOf(s.target, id)}
	for _, before := range []int64{15, 25, 35} {
		for _, dryRun := range []bool{true, false} {
			if p, err := removeBefore(t.Context(), f, before, dryRun); err != nil || p.Pieces != 1 || f.passed > 0 {
				t.Fatalf("before %d: %+v, %v; it has passed %d markers", before, p, err, f.passed)
			}
		}
	}
	locked := &withMarkers{Folder: f.Folder, locked: 41} // its other deletions may outlive the call
	if _, err := removeBefore(t.Context(), locked, 75, false); err == nil {
		t.Fatal("a failure is not reported")
	}
	must.Get(removeBefore(t.Context(), f, 75, false))(t)
	if left, err := List(t.Context(), f, 0); err != nil || len(left) != 1 {
		t.Errorf("after a failure and another attempt, these are left: %v, %v", left, err)
	}
}
