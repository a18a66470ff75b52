package etcdcluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// etcd's HTTP listener answers everybody who can connect. So its socket is in a directory that
// only its user can enter, and no socket of the member is an abstract one, which has no
// permissions.
func TestHTTPIsOutOfReach(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	table := must.Get(os.ReadFile("/proc/self/net/unix"))(t)
	socket := filepath.Join(m.Cfg.StateDir, ".http", "s")
	if !strings.Contains(string(table), socket) {
		t.Errorf("no socket at %s: where does etcd's HTTP listen?", socket)
	}
	if address := strings.TrimPrefix(m.Cfg.ClientURL, "http://"); strings.Contains(string(table), "@hactl-etcd-"+address) {
		t.Error("etcd's HTTP listens on an abstract socket")
	}
	if info, err := os.Stat(filepath.Dir(socket)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory of its socket: %v, %v; want 0700", info, err)
	}
}
