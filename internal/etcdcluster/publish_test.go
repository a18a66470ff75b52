package etcdcluster

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/etcdcluster/internal/etcdlog"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// etcd is ready right after it has applied its own name. If it is not, it is stuck.
func TestWaitsInVain(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		what         string
		named, ready time.Duration // when
		want         bool
	}{
		{"it applied its name", time.Second, time.Second, false},
		{"it applied its name on a busy machine", time.Second, 1100 * time.Millisecond, false},
		{"its name came with a snapshot", time.Second, 7 * time.Second, true},
		{"there is no quorum", never, never, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, ready := time.Now(), make(chan struct{})
			time.AfterFunc(c.ready, func() { close(ready) })
			got := publishIsStuck(t.Context(), ready, func() bool { return time.Since(began) >= c.named })
			if got != c.want {
				t.Errorf("%s: %v", c.what, got)
			}
			if after := time.Since(began); got && after > 2*time.Second {
				t.Errorf("%s: it was noticed only after %v", c.what, after)
			}
		})
	}
}

// A restored cluster's log begins with a snapshot, so that is how a new member gets its data.
func TestANewMemberOfARestoredClusterDoesNotHang(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 2)
	first, next := ms[0], ms[1]
	membertest.StartAll(ms[:1])
	membertest.StopEach(first)
	db := must.Get(os.Open(datadir.ToBackendFileName(first.Cfg.DataDir)))(t)
	defer db.Close()
	must.Get(etcdrestore.Restore(first.Cfg, etcdrestore.Source{Database: db, Cause: etcddata.Restoring}))(t)
	membertest.StartEach(first)
	must.Get(adminOf(ms[:1]).Replace(membertest.Within(t), next.Cfg))(t)
	var log testwait.Log
	next.Cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	next.Cfg.Election = 50 * time.Second // etcd's timeout is twice this, which a slow machine does not reach
	membertest.StartEach(next)
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, etcdlog.UnannouncedLine) && strings.Contains(line, "request timed out") {
			t.Error(line)
		}
	}
}
