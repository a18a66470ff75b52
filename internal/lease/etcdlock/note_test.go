package etcdlock

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestOnlyTheHolderWritesTheNote(t *testing.T) {
	ctx, c := t.Context(), dial(t, etcdtest.Shared(t))
	l, h := take(t, c, "noted", "m1")
	must.Do(t, errors.Join(l.SetNote(ctx, h.Token(), []byte("first")), h.Release(ctx, lease.Release{})))
	if err := l.SetNote(ctx, h.Token(), []byte("late")); !errors.Is(err, lease.ErrLost) {
		t.Errorf("after the lease: %v", err)
	}
	if note, err := l.Note(ctx); string(note) != "first" {
		t.Errorf("the note is %q: %v", note, err)
	}
	must.Do(t, l.Remove(ctx, read(t, l)))
	if note, err := l.Note(ctx); note != nil || err != nil {
		t.Errorf("a removed singleton has the note %q: %v", note, err)
	}
}
