package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// The first endpoint is in another cluster. podmaster takes the lock in that of its machine, and ends
// when the machine goes over to the other one.
func TestItStaysInItsMachinesGeneration(t *testing.T) {
	t.Parallel()
	other, own := etcdtest.Start(t, 1, etcdtest.Options{}), etcdtest.Start(t, 1, etcdtest.Options{})
	record, mark := filepath.Join(t.TempDir(), "etcd-intent.json"), filepath.Join(t.TempDir(), "runs")
	join := func(c *etcdtest.Cluster) {
		list := must.Get(c.Client().MemberList(t.Context()))(t)
		must.Do(t, atomicfile.Write(record, fmt.Appendf(nil, `{"memberID":"%x","clusterID":"%x"}`, list.Header.MemberId, list.Header.ClusterId), 0o600))
	}
	join(own)
	c := startCmd(t, "--etcd-servers", other.Endpoints()[0]+","+own.Endpoints()[0], "--key", "demo", "--whoami", "m2", "--ttl", "30s",
		"--etcd-member", record, "--", "sh", "-c", "touch "+mark+"; exec sleep 1000")
	testwait.For(t, "the command to run", time.Minute, func() error { _, err := os.Stat(mark); return err })
	client := dialEtcd(t, own)
	if info, err := etcdlock.Get(t.Context(), client, "demo", false); err != nil || info.Holder != "m2" {
		t.Errorf("the lock in its own cluster: %+v, %v", info, err)
	}
	join(other)
	if code := c.exit(t); code != exitcode.Failed {
		t.Errorf("it ended with %d", code)
	}
}
