//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/programs"
)

// servesStockEtcdTools follows the instructions of `hactl etcd env --help` with etcd's own
// programs.
func (c *cluster) servesStockEtcdTools(t *testing.T) {
	file := filepath.Join(t.TempDir(), "snapshot.db")
	sh := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-euc", `eval "$(hactl etcd env --root "$MASTER")"; `+script)
		cmd.Env = append(os.Environ(), "PATH="+folder(t, programs.Peers)+":"+c.Bin+":"+os.Getenv("PATH"), "MASTER="+c.root("m1"), "FILE="+file)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	for script, want := range map[string]string{
		"etcdctl endpoint status --cluster -w table":                           "https://" + c.first() + ":2379",
		"etcdctl endpoint health":                                              "is healthy",
		"etcdctl put /own/x kept && etcdctl get /own/x --print-value-only":     "kept",
		`etcdctl snapshot save "$FILE" && etcdutl snapshot status "$FILE"`:     "Snapshot saved",
		"etcdctl get /registry/namespaces/default --keys-only --consistency=s": "/registry/namespaces/default",
	} {
		if out := sh(script); !strings.Contains(out, want) {
			t.Errorf("%s lacks %q:\n%s", script, want, out)
		}
	}
	c.must(t, "dev", "stop", "m1")
	if out := sh(`etcdutl hashkv "$ETCD_DATA_DIR/member/snap/db"`); strings.TrimSpace(out) == "" {
		t.Error("etcdutl says nothing of a member that is stopped")
	}
}
