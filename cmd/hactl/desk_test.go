package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// become makes the machine that all hosts lead to a master of a new cluster.
func (d desk) become(name, cluster string) {
	l := layout.Layout{Root: "master"}
	d.write(filepath.Join(l.State(), layout.EtcdIntentName), fmt.Sprintf(`{"cluster": %q, "member": %q}`, cluster, name))
	err := os.RemoveAll(l.PKI())
	store, err2 := pki.New(pki.Config{Dir: filepath.Join(d.dir, l.PKI()), Cluster: cluster})
	if err != nil || err2 != nil {
		d.t.Fatal(err, err2)
	}
	if _, err := store.EnsureCAs(); err != nil {
		d.t.Fatal(err)
	}
}

func TestAContextActsOnlyOnItsCluster(t *testing.T) {
	d := newDesk(t, `echo "$REMOTE_HOST" | tee -a "$DESK/ran"`)
	refused := func(words string) {
		t.Helper()
		d.write("ran", "")
		for _, args := range [][]string{{"upgrade", "rollback", "--context", "prod"}, {"events", "--via", "m2"}, {"kubeconfig", "--context", "prod"}} {
			if _, err := d.run(t.Context(), "", args...); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), words) {
				t.Errorf("%q: %v, want %q", args, err, words)
			}
		}
		if out, _ := d.run(t.Context(), "", "status", "--all", "-o", "json"); !strings.Contains(out, words) {
			t.Errorf("status --all: %s", out)
		}
		if ran, _ := os.ReadFile("ran"); len(ran) > 0 {
			t.Errorf("hactl ran on %s", ran)
		}
	}
	d.become("m2", "shop")
	refused("m2 of cluster shop")

	d.become("m2", "prod") // the context has no keys yet, like one of an older release
	d.want(0, "h2\n", "events")
	d.want(exitcode.Refused, "", "events", "--via", "m1")

	d.become("m2", "prod")
	refused("another cluster of the same name")
	d.want(0, "", "context", "add", "--force", "prod", "prod.yaml")
	d.want(0, "h2\n", "events")
}

func TestAPracticeNeedsABackupAndItsOwnKubeconfig(t *testing.T) {
	d := newDesk(t, "exit 1")
	for words, flags := range map[string][]string{
		"needs both --restore":          nil,
		"does not go with --kubeconfig": {"--restore", "prod.age", "--identity", "key", "--kubeconfig", "prod.conf"},
	} {
		_, err := d.run(t.Context(), "", append([]string{"apply", "-f", "prod.yaml", "--practice"}, flags...)...)
		if exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), words) {
			t.Errorf("%q: %v", flags, err)
		}
	}
}
