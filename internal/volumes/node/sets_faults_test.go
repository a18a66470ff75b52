//go:build faults

package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// board is a barrier.Board in memory.
type board struct {
	marks  latest.Value[map[string]barrier.Mark]
	posted func(barrier.Mark)
}

func (b *board) Post(_ context.Context, node string, m barrier.Mark) error {
	if b.posted != nil {
		b.posted(m)
	}
	b.marks.Update(func(marks *map[string]barrier.Mark) {
		next := map[string]barrier.Mark{}
		maps.Copy(next, *marks)
		next[node], *marks = m, next
	})
	return nil
}

func (b *board) Await(ctx context.Context, done func(map[string]barrier.Mark) bool) map[string]barrier.Mark {
	for {
		marks, changed := b.marks.Get()
		if done(marks) {
			return marks
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return marks
		}
	}
}

// round copies the sites at once, each as a node of its own.
func (b *board) round(id string, sites ...*site) error {
	r, errs := barrier.Round{ID: id}, make([]error, len(sites))
	for i := range sites {
		r.Nodes = append(r.Nodes, fmt.Sprint(i))
	}
	var nodes sync.WaitGroup
	for i, s := range sites {
		t := s.task()
		t.join = func(ctx context.Context) (*barrier.Barrier, func(), error) {
			joined, err := barrier.Join(ctx, b, r, r.Nodes[i])
			return joined, func() { joined.Leave(ctx) }, err
		}
		nodes.Go(func() { errs[i] = t.run(s.t.Context()) })
	}
	nodes.Wait()
	return errors.Join(errs...)
}

// A primary adds a line to its volume only after its standby has the last one. So at any instant, it has at most one more.
func TestTwoNodesCopyOneInstant(t *testing.T) {
	primary, standby, wire := newSite(t, openDir(t)), newSite(t, openDir(t)), t.TempDir()
	primary.sh(wire, "mkfifo rows acks")
	primary.pod(fmt.Sprintf("exec 3>%[1]s/rows 4<%[1]s/acks; while echo >>x; do echo >&3; read _ <&4; done", wire))
	standby.pod(fmt.Sprintf("exec 3<%[1]s/rows 4>%[1]s/acks; while read _ <&3; do echo >>x; echo >&4; done", wire))
	testwait.For(t, "a row", time.Minute, func() error { _, err := os.Stat(standby.Path + "/x"); return err })
	must.Do(t, new(board).round("1", primary, standby))
	rows := func(s *site) int { return must.Get(strconv.Atoi(s.sh(must.Get(s.elsewhere())(t), "wc -l <x")))(t) }
	if ahead := rows(primary) - rows(standby); ahead < 0 || ahead > 1 || primary.state.Set != standby.state.Set || primary.state.Set == "" {
		t.Errorf("the primary's copy is %d rows ahead: %+v, %+v", ahead, primary.state, standby.state)
	}
}

// The second volume has no pod that could be paused.
func TestAVolumeThatIsNotPausedMustKeepStill(t *testing.T) {
	a, b := newSite(t, t.TempDir()), newSite(t, t.TempDir())
	a.pod("exec sleep infinity")
	for _, changes := range []bool{false, true} {
		on := &board{posted: func(m barrier.Mark) {
			if m.Whole && changes { // a node has paused
				must.Do(t, os.WriteFile(b.Path+"/x", nil, 0o644))
			}
		}}
		must.Do(t, on.round("1", a, b))
		if (a.state.Set == b.state.Set) == changes {
			t.Errorf("it changes: %v, but the sets are %q and %q", changes, a.state.Set, b.state.Set)
		}
	}
}

// No machine looks at a file within the microsecond that is allowed here.
func TestNoPodIsPausedInVain(t *testing.T) {
	busy, quiet := newSite(t, t.TempDir()), newSite(t, t.TempDir())
	busy.pod("while :; do echo >x; done")
	testwait.For(t, "a writer", time.Minute, func() error { _, err := os.Stat(busy.Path + "/x"); return err })
	busy.state.Tested, quiet.state.Tested = time.Time{}, time.Time{}
	busy.MaxPause, busy.record = time.Microsecond, "/nowhere/paused" // a pause would fail with another error
	if err := busy.task(&quiet.job).run(t.Context()); !errors.Is(err, errTooBusy) || quiet.state.Copied.IsZero() || quiet.state.Tested.IsZero() {
		t.Errorf("%v; the volume beside it: %+v", err, quiet.state)
	}
	busy.MaxPause, busy.backoff = time.Minute, backoff{2, time.Now().Add(time.Hour), errTooBusy}
	if _, err := busy.capture(t.Context()); !errors.Is(err, errTooBusy) {
		t.Errorf("after pauses that have failed: %v", err)
	}
}

// Another node has been off since the first copy.
func TestTheLastSetOutlastsRetention(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(t, s.saveAfter("echo together >x"))
	set, repo := s.state.Set, s.repository(s.Passwords[0])
	s.sh(workDir(s.Entry), `echo alone >data/x; for i in $(seq 9); do
		TZ=UTC restic backup -q data --force --tag complete,set:$i --time "$(date -u -d "$((i+1)) day" '+%F %T')"; done`)
	must.Do(t, repo.ApplyRetention(t.Context(), 1))
	l := must.Get(s.list(t.Context()))(t)
	if !l.Present || len(l.Copies) != 9 || l.Copies[0].Set != "9" || l.Copies[8].Set != set || s.state.Set != "9" {
		t.Errorf("%+v, %+v", l, s.state)
	}
	s.restores("alone")
	s.RestoreSet = set
	s.restores("together")
	s.RestoreSet = "none"
	if _, err := s.elsewhere(); !errors.Is(err, errNoCopy) {
		t.Errorf("a set that it has no copy in: %v", err)
	}
}

func TestEachSetKeepsItsOwnersStatus(t *testing.T) {
	s, stored := newSite(t, t.TempDir()), map[string]*volumes.OwnerStatus{}
	for i, status := range []*volumes.OwnerStatus{{Status: []byte(`{"primary":"a"}`)}, nil, {Status: []byte(`{"primary":"b"}`)}} {
		s.owner = func() *volumes.OwnerStatus { return status }
		must.Do(t, s.saveAfter(fmt.Sprint("echo ", i, " >x")))
		stored[s.state.Set] = status
	}
	for set, want := range stored {
		s.RestoreSet = set
		if got := must.Get(s.list(t.Context()))(t).Owner; len(stored) != 3 || !reflect.DeepEqual(got, want) {
			t.Errorf("set %s of %d has %+v, want %+v", set, len(stored), got, want)
		}
	}
	s.RestoreSet = ""
	if files := s.sh(must.Get(s.elsewhere())(t), "ls"); files != "x" {
		t.Errorf("the restored volume has %s", files)
	}
}
