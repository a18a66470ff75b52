package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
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
	must.Get(store.EnsureCAs())(d.t)
}

// writePrinted writes the file "printed", with a kubeconfig for the masters to print, and returns its text.
func (d desk) writePrinted() string {
	k := pki.Kubeconfig{Cluster: "prod", User: "ada", Server: "https://k8s.test", CA: []byte("ca"), Cert: []byte("cert"), Key: []byte("key")}
	text := string(must.Get(k.Marshal())(d.t))
	d.write("printed", text)
	return text
}

func TestAContextActsOnlyOnItsCluster(t *testing.T) {
	d := newDesk(t, `echo "$REMOTE_HOST" | tee -a "$DESK/ran"`)
	d.write("shop.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}")
	refused := func(words string) {
		t.Helper()
		d.write("ran", "")
		for _, args := range [][]string{
			{"upgrade", "rollback", "--context", "prod"}, {"events", "--via", "m2"}, {"kubeconfig", "--context", "prod"},
			{"upgrade", "apply", "--yes"}, {"upgrade", "finalize", "--yes"}, {"backup", "save"}, {"backup", "prune", "--yes"},
			{"addon", "apply", "shop", "shop.yaml", "--yes"}, {"addon", "enable", "dns", "--adopt"}, {"addon", "disable", "dns", "--yes"},
			{"addon", "rm", "shop", "--yes"}, {"maintenance", "begin", "m3"}, {"drill", "run", "random", "--yes"},
		} {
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
	refused("this is another cluster")
	d.want(0, "", "context", "add", "--force", "prod", "prod.yaml")
	d.want(0, "h2\n", "events")
}

// The mutant is the same worker while the cluster does not answer.
func TestViaDoesNotLogInToARevokedWorker(t *testing.T) {
	d := newDesk(t, `[ "$1" = maintenance ] && echo '{"machines": [], "revoked": ["w1"]}' || echo "$REMOTE_HOST"`)
	d.write("prod.yaml", clusterAt("h")+"workers: [{name: w1, address: 192.0.2.11, ssh: {host: stolen}}, {name: w2, address: 192.0.2.12, ssh: {host: own}}]\n")
	d.want(0, "own\n", "status", "--via", "w2")
	t.Setenv("REMOTE_DOWN", "stolen") // so a login would end with another code
	d.want(exitcode.Refused, "", "status", "--via", "w1")
	d.want(exitcode.Refused, "", "logs", "--name", "w1")

	t.Setenv("REMOTE_DOWN", "h1 h2 h3")
	if out, said, err := d.runWithStderr(t.Context(), "", "status", "--via", "w1"); err != nil || out != "stolen\n" || !strings.Contains(said, "without knowing whether w1 was revoked") {
		t.Errorf("without masters: %q, %q, %v", out, said, err)
	}
}

func TestApplyLeavesAContextItsCluster(t *testing.T) {
	d := newDesk(t, `[ "$1" != kubeconfig ] || cat "$DESK/printed"`)
	d.writePrinted()
	applied := func(file string) (notes string) {
		t.Helper()
		cluster, err := contexts.Context{File: file}.Cluster()
		session, err2 := remote.Open(remote.Config{})
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		defer session.Close()
		r := &apply.Result{Lead: "m1"}
		must.Do(t, keepAccess(t.Context(), session, r, kubeconfig.Options{Cluster: cluster, ClusterFile: filepath.Join(d.dir, file), Getenv: d.getenv}))
		return strings.Join(r.Notes, "\n")
	}
	d.become("m1", "prod")
	if notes := applied("prod.yaml"); notes != "" {
		t.Error(notes)
	}
	d.become("m1", "prod")
	d.write("copy.yaml", clusterAt("h")) // which takes the context over, since it has the same masters
	for _, file := range []string{"prod.yaml", "copy.yaml"} {
		if notes := applied(file); !strings.Contains(notes, "context prod remembers another cluster") {
			t.Errorf("%s: the notes are %q", file, notes)
		}
		d.want(exitcode.Refused, "", "events")
	}
	d.want(0, "", "context", "rm", "prod")
	if notes := applied("prod.yaml"); notes != "" {
		t.Error(notes)
	}
	d.want(0, "", "events")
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

func TestKubeconfigFromTheDesk(t *testing.T) {
	d := newDesk(t, `printf '<%s>' "$@" >>"$DESK/asked"; cat "$DESK/printed" || { echo '{"error":{"code":3,"message":"no key"}}' >&2; exit 3; }`)
	d.want(exitcode.Refused, "", "kubeconfig")
	d.want(exitcode.OK, d.writePrinted(), "kubeconfig", "--server", "https://k8s.test")

	d.write("asked", "")
	d.want(exitcode.Refused, "", "kubeconfig", "--user", "ada", "--ttl", "1h", "--write", "printed") // and nothing is issued
	out, err := d.run(t.Context(), "", "kubeconfig", "--user", "ada $HOME", "--group", "a b")
	asked, _ := os.ReadFile("asked")
	if err != nil || string(asked) != "<kubeconfig><--server=><--user=ada $HOME><--ttl=8h0m0s><--group=a b>" || !strings.Contains(out, "prod-m3") || strings.Contains(out, "exec:") {
		t.Errorf("%v; asked %s, and printed\n%s", err, asked, out)
	}

	d.want(exitcode.OK, "", "kubeconfig", "--write", "new.yaml")
	if text, err := os.ReadFile("new.yaml"); !strings.Contains(string(text), "__kubeconfig") {
		t.Errorf("%v\n%s", err, text)
	}
}
