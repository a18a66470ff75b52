package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/test/must"
)

// story builds a history in which each call ends before the next one begins.
type story struct {
	History
	at    time.Duration
	saved span
}

func (s *story) next() span {
	s.at += time.Second
	return span{s.at, s.at + time.Second/2}
}

func (s *story) wrote(name string, revision int64) *story {
	s.writes = append(s.writes, write{s.next(), name, revision})
	return s
}

// saw adds a read that returned these names, each with its revision.
func (s *story) saw(at int64, written map[string]int64) *story {
	s.reads = append(s.reads, read{s.next(), Seen{at, written}})
	return s
}

func (s *story) save() *story {
	s.saved = s.next()
	return s
}

func (s *story) restore(raised int64) *story {
	saved := s.saved
	s.interruptions = append(s.interruptions, interruption{span: s.next(), saved: &saved, raised: raised})
	return s
}

func (s *story) recover(kept, raised int64) *story {
	s.interruptions = append(s.interruptions, interruption{span: s.next(), kept: kept, raised: raised})
	return s
}

type seen = map[string]int64

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		story *story
		wrong string // empty: it is consistent
	}{
		"one life":                   {(&story{}).wrote("a", 5).saw(6, seen{"a": 5}).wrote("b", 7).saw(7, seen{"a": 5, "b": 7}), ""},
		"a write is missing":         {(&story{}).wrote("a", 5).saw(6, seen{}), "no order"},
		"nobody wrote it":            {(&story{}).wrote("a", 5).saw(6, seen{"a": 5, "x": 6}), "but nobody has written it"},
		"another revision":           {(&story{}).wrote("a", 5).saw(6, seen{"a": 6}), "was written at revision 5"},
		"not answered, and there":    {(&story{}).wrote("a", 0).wrote("b", 7).saw(7, seen{"a": 5, "b": 7}), ""},
		"not answered, and not":      {(&story{}).wrote("a", 0).wrote("b", 7).saw(7, seen{"b": 7}), ""},
		"not answered, there, gone":  {(&story{}).wrote("a", 0).saw(5, seen{"a": 5}).saw(6, seen{}), "no order"},
		"restored":                   {(&story{}).wrote("a", 5).save().wrote("b", 7).restore(90).saw(90, seen{"a": 5}).wrote("c", 91).saw(91, seen{"a": 5, "c": 91}), ""},
		"older than the backup":      {(&story{}).wrote("a", 5).save().restore(90).saw(90, seen{}), "no order"},
		"newer than the backup":      {(&story{}).wrote("a", 5).save().wrote("b", 7).restore(90).saw(90, seen{"a": 5, "b": 7}), "no order"},
		"a hole in it":               {(&story{}).wrote("a", 5).wrote("b", 7).save().restore(90).saw(90, seen{"b": 7}), "no order"},
		"revisions fall":             {(&story{}).wrote("a", 50).save().restore(20).saw(50, seen{"a": 50}).wrote("c", 21).saw(50, seen{"a": 50, "c": 21}), "no order"},
		"nobody looked":              {(&story{}).wrote("a", 5).save().restore(90), "nobody has read"},
		"recovered":                  {(&story{}).wrote("a", 5).wrote("b", 7).recover(5, 90).saw(90, seen{"a": 5}).wrote("c", 91).saw(91, seen{"a": 5, "c": 91}), ""},
		"recovered without its data": {(&story{}).wrote("a", 5).wrote("b", 7).recover(7, 90).saw(90, seen{"a": 5}), "no order"},
		"its log had more":           {(&story{}).wrote("a", 5).wrote("b", 0).recover(5, 90).saw(90, seen{"a": 5, "b": 7}).wrote("c", 91).saw(91, seen{"a": 5, "b": 7, "c": 91}), ""},
		"restored, then recovered": {(&story{}).wrote("a", 5).save().wrote("b", 7).restore(90).saw(90, seen{"a": 5}).wrote("c", 91).
			recover(91, 200).saw(200, seen{"a": 5, "c": 91}), ""},
	} {
		_, err := c.story.Check()
		if (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s: %v, want %q", name, err, c.wrong)
		}
	}
}

// For each rule there is a history that only this rule rejects.
func TestEachRuleDecides(t *testing.T) {
	for rule, c := range map[string]struct{ holds, breaks *story }{
		"a recovery loses what its master had": {
			(&story{}).wrote("a", 5).wrote("b", 7).recover(5, 90).saw(90, seen{"a": 5}),
			(&story{}).wrote("a", 5).wrote("b", 7).recover(7, 90).saw(90, seen{"a": 5}),
		},
		"a backup lacks what was written before it": {
			(&story{}).save().wrote("a", 5).restore(90).saw(90, seen{}),
			(&story{}).wrote("a", 5).save().restore(90).saw(90, seen{}),
		},
		"revisions fall": {
			(&story{}).wrote("a", 5).save().restore(90).saw(95, seen{"a": 5}).wrote("c", 96).saw(96, seen{"a": 5, "c": 96}),
			(&story{}).wrote("a", 5).save().restore(90).saw(95, seen{"a": 5}).wrote("c", 80).saw(95, seen{"a": 5, "c": 80}),
		},
	} {
		if _, err := c.holds.Check(); err != nil {
			t.Errorf("%s: %v", rule, err)
		}
		if _, err := c.breaks.Check(); err == nil {
			t.Errorf("not noticed: %s", rule)
		}
	}
}

// In an overloaded cluster many writes get no answer, and take effect in any order. The judge must still
// come to a verdict.
func TestManyWritesWithoutAnAnswer(t *testing.T) {
	s, all := &story{}, seen{}
	for i := range int64(200) {
		name := fmt.Sprint("w", i)
		s.wrote(name, 0)
		all[name] = 1 + i*37%200
	}
	if _, err := s.saw(200, all).Check(); err != nil {
		t.Error(err)
	}
	fewer := maps.Clone(all)
	delete(fewer, "w7")
	if _, err := s.saw(200, fewer).Check(); err == nil || !strings.Contains(err.Error(), "is consistent") {
		t.Errorf("one is lost: %v", err)
	}
}

// store is a Store in memory. While it is cut off, it answers nobody, but executes every third write.
type store struct {
	mu       sync.Mutex
	revision int64
	written  map[string]int64
	cut      bool
}

func (s *store) Write(_ context.Context, name string) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.revision++; s.cut && s.revision%3 != 0 {
		return 0, errors.New("cut off")
	}
	s.written[name] = s.revision
	if s.cut {
		return 0, errors.New("cut off, but written")
	}
	return s.revision, nil
}

func (s *store) Read(context.Context) (Seen, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut {
		return Seen{}, errors.New("cut off")
	}
	return Seen{s.revision, maps.Clone(s.written)}, nil
}

func (s *store) cutOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut = true
}

func (s *store) restore(written map[string]int64, raised int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut, s.revision, s.written = false, raised, written
}

// Clients never stop while a store is saved, lost and restored.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &store{written: map[string]int64{}}
		var h History
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); h.Run(ctx, s, s, s) }()
		time.Sleep(10 * time.Second)
		var copied Seen
		b := must.Get(h.Saved(func() (err error) { copied, err = s.Read(ctx); return err }))(t)
		time.Sleep(10 * time.Second)
		s.cutOff()
		time.Sleep(10 * time.Second)
		must.Do(t, h.Restored(b, func() (int64, error) { s.restore(copied.Written, 1e9); return 1e9, nil }))
		time.Sleep(10 * time.Second)
		stop()
		<-done
		r, err := h.Check()
		if err != nil || r.Lost == 0 || r.Acknowledged != h.Acknowledged() || r.Reads == 0 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}
