package collect

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// Information about the last backup is needed most when the quorum is lost.
func TestBackupsWithoutAQuorum(t *testing.T) {
	c := etcdtest.StartProcesses(t, 3, etcdtest.Options{TLS: true})
	col := collectorOf(t, c)
	col.call = patience
	if b := col.backups(t.Context()); b != nil {
		t.Errorf("none are to be made, and there is %+v", b)
	}
	conf := col.cfg.Cluster
	conf.Etcd.Backup.To, conf.Etcd.Backup.Every = []string{"dir:///b", "s3://b"}, time.Hour
	book := must.Get(ledger.New(c.Client(), make([]byte, 32), "prod"))(t)
	made := time.Date(2026, 12, 18, 1, 2, 3, 0, time.UTC)
	for i := range 2 {
		err := book.Update(t.Context(), func(s *ledger.State) {
			s.Note(ledger.Destination{URL: "dir:///b", Newest: "x", Made: made.Add(time.Duration(i)), Revision: int64(i), Master: "m1", OwnDisk: true})
			s.Note(ledger.Destination{URL: "s3://b", Failed: &ledger.Failure{Since: made, Error: "away"}})
			s.TestRestore = &ledger.TestRestore{At: made, Keys: 7}
		})
		must.Do(t, err)
	}
	survivor := c.Follower()
	for _, m := range c.Members {
		if m != survivor {
			m.Kill()
		}
	}
	b := col.backups(t.Context())
	if b == nil || b.Every != 3600 || b.Name != "x" || !b.Made.Equal(made.Add(1)) || b.KeyKept || b.TestRestore.Keys != 7 || len(b.Destinations) != 2 ||
		!b.Destinations[0].OwnDisk || b.Destinations[1].Failed == nil || *b.Destinations[1].Failed != (status.BackupFailure{Since: made, Error: "away"}) {
		t.Errorf("one of three remembers %+v", b)
	}
}
