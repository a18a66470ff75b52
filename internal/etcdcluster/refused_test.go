package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestARefusedLearnerIsNotCalledAfterARestart(t *testing.T) {
	t.Parallel()
	t.Run("stopped", func(t *testing.T) { refuseAndRestart(t, false) })
	t.Run("killed before the snapshot", func(t *testing.T) { refuseAndRestart(t, true) })
}

// eachMessage is a log handler that passes on each line's message, in the goroutine that logs it.
type eachMessage func(string)

func (eachMessage) Enabled(context.Context, slog.Level) bool { return true }

func (f eachMessage) WithAttrs([]slog.Attr) slog.Handler { return f }

func (f eachMessage) WithGroup(string) slog.Handler { return f }

func (f eachMessage) Handle(_ context.Context, r slog.Record) error { f(r.Message); return nil }

func refuseAndRestart(t *testing.T, killed bool) {
	m := membertest.NewMaster(t, "m1")
	disk, copied := filepath.Join(t.TempDir(), "etcd"), make(chan error, 1)
	var once sync.Once
	m.Cfg.Logger = slog.New(eachMessage(func(message string) {
		if killed && message == "triggering snapshot" {
			once.Do(func() { // the disk as it is when etcd has committed, and not written the snapshot yet
				m.Server().KV().Commit()
				copied <- os.CopyFS(disk, os.DirFS(m.Cfg.DataDir))
			})
		}
	}))
	membertest.StartAll([]*membertest.Master{m})
	add := func(calls *atomic.Int32) error {
		peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			calls.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		t.Cleanup(peer.Close)
		_, err := m.Client().MemberAddAsLearner(t.Context(), []string{peer.URL})
		return err
	}
	var added, refused atomic.Int32
	must.Do(t, add(&added))
	if err := add(&refused); !errors.Is(err, rpctypes.ErrTooManyLearners) {
		t.Fatalf("a second learner: %v", err)
	}
	membertest.StopEach(m)
	if killed {
		must.Do(t, errors.Join(<-copied, os.RemoveAll(m.Cfg.DataDir), os.Rename(disk, m.Cfg.DataDir)))
	}
	membertest.StartEach(m)
	if killed {
		refused.Store(0) // it was called for a moment, until the server started again
	}
	enough := added.Load() + 20
	testwait.For(t, "calls to the learner", membertest.Patience, func() error {
		if n := added.Load(); n < enough {
			return fmt.Errorf("%d of %d", n, enough)
		}
		return nil
	})
	if n := refused.Load(); n > 0 {
		t.Errorf("the refused learner was called %d times", n)
	}
}
