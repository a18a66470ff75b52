package retire

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/test/mountstest"
	"github.com/hactl/hactl/test/must"
)

// etcd's own disk is emptied. Other mounts stay, and so do backups, wherever they are.
func TestResetKeepsMountsAndBackups(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	cluster := testCluster()
	cluster.Etcd.Backup.To = []string{"dir:///var/lib/hactl/etcd/backups"}
	l := newLayout(t, cluster)
	share, backup := filepath.Join(l.State(), "share"), filepath.Join(l.EtcdData(), "backups/1")
	data := filepath.Join(l.EtcdData(), "member/wal/0")
	precious := []string{mountstest.Volume(t, l.EtcdData()), mountstest.Volume(t, share), backup, filepath.Join(l.State(), "notes/1")}
	for _, file := range append(precious[2:], data) {
		must.WriteFile(t, file, "")
	}
	var said bytes.Buffer
	must.Get(ResetMaster(t.Context(), converge.Config{Layout: l, Host: bare{}, Progress: &said}, true))(t)
	if _, err := os.Stat(data); err == nil {
		t.Error("etcd's data is left")
	}
	for _, file := range precious {
		if _, err := os.Stat(file); err != nil {
			t.Errorf("lost: %v", err)
		}
	}
	if !strings.Contains(said.String(), share) {
		t.Errorf("it does not name what stays: %s", &said)
	}
}
