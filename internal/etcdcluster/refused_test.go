package etcdcluster

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/hactl/hactl/internal/testwait"
)

func TestARefusedLearnerIsNotCalledAfterARestart(t *testing.T) {
	ms := newMasters(t, 1)
	startAll(ms)
	m := ms[0]
	add := func(calls *atomic.Int32) error {
		peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			calls.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		t.Cleanup(peer.Close)
		_, err := m.client().MemberAddAsLearner(t.Context(), []string{peer.URL})
		return err
	}
	var added, refused atomic.Int32
	if err := add(&added); err != nil {
		t.Fatal(err)
	}
	if err := add(&refused); !errors.Is(err, rpctypes.ErrTooManyLearners) {
		t.Fatalf("a second learner: %v", err)
	}
	if err := m.stopNow(); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.waitSaid("READY=1")
	enough := added.Load() + 20
	testwait.For(t, "calls to the learner", patience, func() error {
		if n := added.Load(); n < enough {
			return fmt.Errorf("%d of %d", n, enough)
		}
		return nil
	})
	if n := refused.Load(); n > 0 {
		t.Errorf("the refused learner was called %d times", n)
	}
}
