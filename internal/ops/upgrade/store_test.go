package upgrade

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// Concurrent changes of the record are all kept.
func TestStore(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	s := Store{Client: etcd.Client()}
	if _, err := s.Read(t.Context()); !errors.Is(err, ErrNone) {
		t.Errorf("an empty store: %v", err)
	}
	must.Get(s.Change(t.Context(), func(r *Record) error { *r = begun(t, old, young, "m1", "m2"); return nil }))(t)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			_, err := s.Change(t.Context(), func(r *Record) error { r.Canary++; return nil })
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	refused := errors.New("no")
	if _, err := s.Change(t.Context(), func(r *Record) error { r.Canary = 0; return refused }); !errors.Is(err, refused) {
		t.Errorf("a change that errs: %v", err)
	}
	if r, err := s.Peek(t.Context()); err != nil || r.Canary != In(canary)+8 || len(r.Masters) != 2 || r.To != young {
		t.Errorf("%v, %+v", err, r)
	}
	must.Get(etcd.Client().Put(t.Context(), Key, `{"format": 4}`))(t)
	if _, err := s.Read(t.Context()); err == nil || errors.Is(err, ErrNone) {
		t.Errorf("a later format: %v", err)
	}
}

func TestARestorePausesTheUpgrade(t *testing.T) {
	ctx, now := t.Context(), time.Now()
	s := Store{Client: etcdtest.Start(t, 1, etcdtest.Options{}).Client()}
	restore := func(id string) {
		t.Helper()
		must.Get(s.Client.Put(ctx, layout.KeyGenerations+id, `{"cause": "restored"}`))(t)
	}
	want := func(when string, do Do, steps int) {
		t.Helper()
		if r, err := s.Peek(ctx); err != nil || Decide(r, now).Do != do || len(r.Steps()) != steps {
			t.Fatalf("%s: %v, %+v", when, err, r)
		}
	}
	change := func(how func(*Record)) {
		t.Helper()
		must.Get(s.Change(ctx, func(r *Record) error { how(r); return nil }))(t)
	}
	restore("a")
	change(func(r *Record) {
		*r = begun(t, old, young, "m1", "m2")
		r.Masters[0].Ready, r.Doing = young, &Doing{Master: "m2", Part: Programs}
	})
	want("it began after a restore", Work, 5)
	restore("b")
	want("after a restore", Stop, 6)
	if _, err := s.Change(ctx, func(r *Record) error { _, err := r.Begin("m2", now); return err }); !errors.Is(err, ErrNotNext) {
		t.Errorf("the master that was at work continues: %v", err)
	}
	change(func(r *Record) { r.Resume([]string{"m1", "m2"}, now) })
	want("the user continues", Work, 6)
	change(func(r *Record) { r.Masters[0].Ready, r.Ended = young, now })
	restore("c")
	want("it had ended", Nothing, 5)
}
