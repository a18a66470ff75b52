package history_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/history"
	"github.com/hactl/hactl/test/history/linear"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
)

// tick is a clock that advances by a second each time it is read.
type tick struct {
	lease.Clock
	now time.Duration
}

func (c *tick) Now() time.Duration { c.now += time.Second; return c.now }

// silent is a Lock whose renewals are never answered.
type silent struct{ lease.Lock }

func (s silent) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h, err := s.Lock.Take(ctx, seen, c)
	return mute{h}, err
}

type mute struct{ lease.Held }

func (mute) Renewal(time.Duration) func(context.Context) error {
	return func(context.Context) error { return context.DeadlineExceeded }
}

// recorded returns lock with a recorder, and the reader of its history.
func recorded(t *testing.T, lock lease.Lock) (lease.Lock, *linear.Tail) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "h")
	out := must.Get(history.Open(file))(t)
	t.Cleanup(func() { _ = out.Close() })
	return history.New(history.Config{Who: "m1", Out: out, Clock: &tick{}}).Lock(lock), &linear.Tail{Name: file}
}

// Such a take has written its claim, but has no token to record.
func TestATakeInARestoredStoreHasAnUnknownAnswer(t *testing.T) {
	l, tail := recorded(t, &leasetest.Memory{})
	if _, err := l.Take(t.Context(), lease.Record{Store: 1}, lease.Claim{ID: "x"}); !errors.Is(err, lease.ErrRestored) {
		t.Fatal(err)
	}
	if ops, err := tail.Next(); err != nil || len(ops) != 1 || ops[0].Answer != history.Unknown {
		t.Errorf("%+v, %v", ops, err)
	}
}

func TestRecorderWritesEveryCall(t *testing.T) {
	l, tail := recorded(t, silent{&leasetest.Memory{}})
	ctx := t.Context()
	rec := must.Get(l.Read(ctx))(t)
	h := must.Get(l.Take(ctx, rec, lease.Claim{ID: "x", Holder: "m1", TTL: time.Second}))(t)
	if _, err := l.Take(ctx, rec, lease.Claim{ID: "y", Holder: "m1", TTL: time.Second}); !errors.Is(err, lease.ErrChanged) {
		t.Fatalf("take on an old record: %v", err)
	}
	if err := h.Renewal(0)(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("renew: %v", err)
	}
	must.Do(t, h.Release(ctx, lease.Release{}))
	ops := must.Get(tail.Next())(t)
	want := []history.Op{
		{Kind: history.Read, Answer: history.OK},
		{Kind: history.Take, Answer: history.OK, ID: "x", Token: h.Token()},
		{Kind: history.Take, Answer: history.Changed, ID: "y"},
		{Kind: history.Renew, Answer: history.Unknown, Token: h.Token()},
		{Kind: history.Release, Answer: history.OK, Token: h.Token()},
	}
	if len(ops) != len(want) {
		t.Fatalf("%+v", ops)
	}
	for i, w := range want {
		g := ops[i]
		if g.Kind != w.Kind || g.Answer != w.Answer || g.ID != w.ID || g.Token != w.Token || g.N != int64(i+1) || g.Who != "m1" || g.Run == "" ||
			g.Call != time.Duration(2*i+1)*time.Second || g.Return != g.Call+time.Second {
			t.Errorf("%d: %+v, want %+v", i, g, w)
		}
	}
	if !strings.Contains(ops[3].Err, "deadline") {
		t.Errorf("why the renewal failed: %q", ops[3].Err)
	}
}

// A file is read while it grows, and a call whose caller was killed stays open.
func TestTail(t *testing.T) {
	file := filepath.Join(t.TempDir(), "h")
	tail := linear.Tail{Name: file, Ahead: 10 * time.Second}
	if ops, err := tail.Next(); err != nil || len(ops) != 0 {
		t.Fatalf("no file yet: %v, %v", ops, err)
	}
	add := func(text string) {
		t.Helper()
		f := must.Get(history.Open(file))(t)
		defer f.Close()
		must.Get(f.WriteString(text))(t)
	}
	call := history.Op{Who: "m1", Run: "r", N: 1, Kind: history.Renew, Call: 11 * time.Second, Return: 12 * time.Second, Token: 5, Answer: history.OK}
	killed := history.Op{Who: "m1", Run: "r", N: 2, Kind: history.Renew, Call: 13 * time.Second, Token: 5}
	begin, end := call.Lines()
	open, _ := killed.Lines()
	text := string(end.Encode())
	add(string(begin.Encode()) + string(open.Encode()) + text[:10])
	if ops, err := tail.Next(); err != nil || len(ops) != 0 || len(tail.Open()) != 2 {
		t.Fatalf("in the middle of a line: %v, %v, open %v", ops, err, tail.Open())
	}
	add(text[10:])
	ops, err := tail.Next()
	if err != nil || len(ops) != 1 || ops[0].Call != time.Second || ops[0].Return != 2*time.Second || ops[0].Token != 5 || ops[0].Answer != history.OK {
		t.Fatalf("%+v, %v", ops, err)
	}
	if open := tail.Open(); len(open) != 1 || open[0].N != 2 || open[0].Call != 3*time.Second || open[0].Answer != history.Unknown {
		t.Errorf("open: %+v", open)
	}
	add("not a line\n")
	if _, err := tail.Next(); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("a broken line: %v", err)
	}
}

// full is a file on a full disk.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, os.ErrClosed }

func TestFullDiskHoldsUpNoCall(t *testing.T) {
	l := history.New(history.Config{Who: "m1", Out: full{}}).Lock(&leasetest.Memory{})
	if _, err := l.Read(t.Context()); err != nil {
		t.Error(err)
	}
}
