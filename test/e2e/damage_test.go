//go:build e2e && alerts

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// TestDamageIsRepaired damages the database of one member while it is off, and then of another while
// it runs. Their agents replace both, and nobody types anything.
func TestDamageIsRepaired(t *testing.T) {
	c := newCluster(t, "127.0.77.0")
	c.up(t)
	c.waitHealthy(t)
	const key, good, evil = "/damage", "the good value", "the evil value"
	repaired := func(client *clientv3.Client, l layout.Layout) {
		t.Helper()
		began := time.Now()
		testwait.For(t, "the agent to put the data aside", 3*time.Minute, func() error {
			if !etcdadmin.RebuiltSince(etcdconf.Config{DataDir: l.EtcdData()}, time.Time{}) {
				return fmt.Errorf("%v", c.run(t.Context(), "dev", "status"))
			}
			return nil
		})
		c.waitHealthy(t)
		if got, err := client.Get(t.Context(), key); err != nil || string(got.Kvs[0].Value) != good {
			t.Fatalf("the new member has %v, %v", got, err)
		}
		t.Logf("measure: healthy again after %.0f s", time.Since(began).Seconds())
	}

	m2, l2 := c.member(t, 2), layout.Layout{Root: c.root("m2")}
	must.Get(m2.Put(t.Context(), key, good))(t)
	c.must(t, "dev", "stop", "m2")
	db := filepath.Join(l2.EtcdData(), "member/snap/db")
	must.Do(t, os.WriteFile(db, bytes.ReplaceAll(must.Get(os.ReadFile(db))(t), []byte(good), []byte(evil)), 0o600))
	c.must(t, "dev", "start", "m2")
	repaired(m2, l2)

	m3, l3 := c.member(t, 3), layout.Layout{Root: c.root("m3")}
	etcdtest.Rot(t, m3, l3.EtcdData(), key, good, evil)
	etcdtest.Raise(t, m3, etcdserverpb.AlarmType_CORRUPT, 0) // as etcd does if it finds no majority
	repaired(m3, l3)
}
