package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/must"
)

// A master that boots with a wrong, old clock is recovered. The other masters, which lost power
// at the same time, must notice that they were off at that time.
func TestTheClockFellBack(t *testing.T) {
	c := config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: "127.0.0.1"}}
	l := layout.Layout{Root: t.TempDir()}
	r := must.Get(newRun(Config{Cluster: c, Layout: l, Self: "m1"}))(t)
	r.etcd.NoFsync = true
	emptyDatabase(t, datadir.ToBackendFileName(scratchDir(l)))

	written := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	r.old = etcddata.DataStatus{ClusterID: "a", Written: written}
	must.Get(r.prepare(t.Context()))(t)
	must.Get(r.move(t.Context()))(t)
	g, err := etcddata.ReadGeneration(l.State())
	if err != nil || !g.Began.After(written) {
		t.Errorf("%s, %v; want that it began after the last write, at %s", g, err, written)
	}
}

// emptyDatabase creates an etcd database without any writes.
func emptyDatabase(t *testing.T, file string) {
	t.Helper()
	must.Do(t, os.MkdirAll(filepath.Dir(file), 0o700))
	db, err := bolt.Open(file, 0o600, nil)
	must.Do(t, err)
	err = db.Update(func(tx *bolt.Tx) error {
		_, keys := tx.CreateBucket(schema.Key.Name())
		_, meta := tx.CreateBucket(schema.Meta.Name())
		return errors.Join(keys, meta)
	})
	must.Do(t, errors.Join(err, db.Close()))
}
