package upgrade

import (
	"errors"
	"sync"
	"testing"

	"github.com/hactl/hactl/test/etcdtest"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// Concurrent changes of the record are all kept.
func TestStore(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	s := Store{Client: etcd.Client()}
	if _, err := s.Read(t.Context()); !errors.Is(err, ErrNone) {
		t.Errorf("an empty store: %v", err)
	}
	if _, err := s.Change(t.Context(), func(r *Record) error { *r = begun(t, old, young, "m1", "m2"); return nil }); err != nil {
		t.Fatal(err)
	}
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
	if _, err := etcd.Client().Put(t.Context(), Key, `{"format": 4}`); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Read(t.Context()); err == nil || errors.Is(err, ErrNone) {
		t.Errorf("a later format: %v", err)
	}
}
