//go:build e2e && alerts

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/pki"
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
	member := func(n int) (*clientv3.Client, layout.Layout) {
		l := layout.Layout{Root: filepath.Join(c.Dir, fmt.Sprint("m", n))}
		files := etcdconf.ClientFiles(l)
		conf := must.Get(pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA}))(t)
		endpoint := fmt.Sprintf("https://%s%d:2379", strings.TrimSuffix(c.Network, "0"), n)
		client := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: conf, Logger: zap.NewNop()}))(t)
		t.Cleanup(func() { _ = client.Close() })
		return client, l
	}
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

	m2, l2 := member(2)
	must.Get(m2.Put(t.Context(), key, good))(t)
	c.must(t, "dev", "stop", "m2")
	db := filepath.Join(l2.EtcdData(), "member/snap/db")
	data, err := os.ReadFile(db)
	if err == nil {
		err = os.WriteFile(db, bytes.ReplaceAll(data, []byte(good), []byte(evil)), 0o600)
	}
	must.Do(t, err)
	c.must(t, "dev", "start", "m2")
	repaired(m2, l2)

	m3, l3 := member(3)
	etcdtest.Rot(t, m3, l3.EtcdData(), key, good, evil)
	etcdtest.Raise(t, m3, etcdserverpb.AlarmType_CORRUPT, 0) // as etcd does if it finds no majority
	repaired(m3, l3)
}
