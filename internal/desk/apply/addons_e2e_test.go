//go:build e2e

package apply

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/devcluster"
)

// devMaster is a remote.Runner whose commands reach the first master of a dev cluster.
type devMaster struct{ *devcluster.Cluster }

func (m devMaster) Run(ctx context.Context, c remote.Command) error {
	args := slices.Clone(c.Args)
	if i := slices.Index(args, "hactl"); i >= 0 {
		args[i] = filepath.Join(m.Bin, "hactl")
		args = append(args, "--root", filepath.Join(m.Dir, "m1"))
	} else if i := slices.Index(args, layout.Layout{}.Kubeconfig("admin")); i >= 0 {
		args[i-2], args[i] = filepath.Join(m.Bin, "kube", "kubectl"), m.Kubeconfig()
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, c.Stdout, &stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return &remote.ExitError{Code: exit.ExitCode(), Stderr: stderr.String()}
	}
	return err
}

// workplace is a directory with cluster.yaml's add-ons, and their cluster.
type workplace struct {
	*testing.T
	devMaster
	dir, entries string
	said, asked  string // in the last run

	namespace string          // of the release
	ctx       context.Context // of the next runs; nil: that of the test
	timeout   time.Duration   // 0: long enough
}

func (w *workplace) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatalf("%v\n%s", err, w.said)
	}
}

func (w *workplace) write(name, text string) {
	w.check(os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600))
}

// apply is the part of Run that deals with add-ons.
func (w *workplace) apply(flags ...string) (*Result, error) {
	w.Helper()
	var said strings.Builder
	set := func(flag string) bool { return slices.Contains(flags, flag) }
	cfg := Config{
		Desired: plan.Desired{Cluster: clusterOf(w.T, "masters: [{name: m1, address: 10.0.0.11}], addons: {"+w.entries+"}"), Prune: set("--prune")},
		Host:    func(config.Machine) remote.Runner { return w.devMaster }, DryRun: set("--dry-run"), Verbose: true, Progress: &said,
		Confirm: func(question string) (bool, error) { w.asked += question; return set("--yes"), nil },
	}
	dev, err := config.LoadFiles(filepath.Join(w.Dir, "m1", layout.Layout{}.ConfigFile()))
	w.check(err)
	cfg.Cluster.Masters, cfg.Kubeconfigs = dev.Masters, []string{w.Kubeconfig()}
	cfg.Addons, err = ReadAddons(cfg.Cluster, w.dir)
	w.check(err)
	if w.asked, cfg.Addons.Timeout = "", cmp.Or(w.timeout, 3*time.Minute); set("--take-over") {
		cfg.Addons.TakeOver = []string{"mine"}
	} else if set("--recreate") {
		cfg.Addons.Recreate = []string{"mine"}
	} else if set("--recreate=app") {
		cfg.Addons.Recreate = []string{"app"}
	}
	r := running(cfg, status.Healthy)
	defer r.releases.close()
	if err = r.addons.check(w.Context()); err == nil {
		err = r.addons.apply(cmp.Or(w.ctx, w.Context()))
	}
	w.said = said.String() + strings.Join(r.result.Notes, "\n")
	w.Logf("apply %s: %v\n%.3000s", flags, err, w.said)
	return r.result, err
}

func (w *workplace) changes(want bool, flags ...string) {
	w.Helper()
	r, err := w.apply(flags...)
	if w.check(err); r.Changed != want {
		w.Fatalf("changed: %v", r.Changed)
	}
}

func (w *workplace) wantIn(text string, wanted ...string) {
	w.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			w.Fatalf("no %q in:\n%s", want, text)
		}
	}
}

func (w *workplace) get(args ...string) string {
	w.Helper()
	out, err := exec.CommandContext(w.Context(), filepath.Join(w.Bin, "kube", "kubectl"),
		append([]string{"--kubeconfig", w.Kubeconfig(), "get"}, args...)...).Output()
	w.check(err)
	return string(out)
}

func (w *workplace) secret() map[string]string {
	var secret struct{ Data map[string][]byte }
	w.check(json.Unmarshal([]byte(w.get("-n", "db", "secret", "db", "-o", "json")), &secret))
	data := map[string]string{"checksum": w.get("-n", "db", "deployment", "db", "-o", "jsonpath={.spec.template.metadata.annotations.checksum}")}
	for key, value := range secret.Data {
		data[key] = string(value)
	}
	return data
}

// differs wants exactly these keys to have changed since before.
func (w *workplace) differs(before map[string]string, want ...string) map[string]string {
	w.Helper()
	after := w.secret()
	for key := range before {
		if (after[key] != before[key]) != slices.Contains(want, key) {
			w.Fatalf("%s was %q, and is %q; want changes in %q", key, before[key], after[key], want)
		}
	}
	return after
}

func TestAddonsOfTheFile(t *testing.T) {
	w := &workplace{T: t}
	bin, err := filepath.Abs("../../../bin")
	w.check(err)
	dir, err := os.MkdirTemp("", "hactl-e2e-") // short, because it has sockets
	w.check(err)
	w.Cluster = devcluster.New(bin, dir, "127.0.155.0")
	t.Cleanup(func() { w.check(errors.Join(w.Purge(t.Context()), os.RemoveAll(dir))) })
	w.Masters = 1
	_, err = w.Up(t.Context())
	w.check(err)
	t.Run("helm", w.releases)
	t.Run("files and chart", w.rendered)
}

func (w *workplace) rendered(t *testing.T) {
	w = &workplace{T: t, devMaster: w.devMaster, dir: t.TempDir()}
	w.useHelm("4.2.0")
	w.check(os.CopyFS(w.dir, os.DirFS("testdata/addons")))
	w.write("a,b.yaml", "adminPassword: first-word\n")
	w.write("mine.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: mine}, immutable: true}")
	_, err := w.Hactl(t.Context(), "addon", "apply", "mine", filepath.Join(w.dir, "mine.yaml"))
	w.check(err)
	const shop, db = "shop: {files: [./shop], namespace: shop}, ", "db: {chart: ./db, values: 'a,b.yaml', namespace: db}, "
	w.entries = shop + db

	w.changes(true, "--dry-run")
	w.wantIn(w.said, "add-on shop  create ConfigMap shop/prices", "add-on db may depend on the changes before it")
	if got := w.get("namespace", "shop", "db", "--ignore-not-found"); got != "" {
		t.Fatal("a dry run has created", got)
	}

	w.changes(true)
	w.wantIn(w.said, "add-on db  create CustomResourceDefinition tables.db.example.com", "add-on db is ", "ConfigMap uninstall: is left out")
	w.wantIn(w.get("-n", "db", "deployment", "db", "-o", "yaml"), "kubernetes: v1.36.9", `shelves: "true"`, `pods: "true"`, `tables: "true"`)
	if got := w.get("-n", "db", "configmap", "-l", "hactl.dev/addon", "-o", "name"); got != "configmap/install\n" {
		t.Fatal("of hooks and tests, there are", got)
	}
	first, printed := w.secret(), w.said
	w.changes(false)
	w.wantIn(printed, onlyRendered)
	w.wantIn(w.said, "Secret db: data.password", useHelm)
	w.limits()
	w.entries = shop + db

	w.write("a,b.yaml", "adminPassword: first-word\nhost: second\n")
	w.changes(true)
	second := w.differs(first, "url", "checksum")
	w.wantIn(second["url"], first["password"]+"@second/")
	w.wantIn(w.said, "add-on db  update Secret db/db\n", "***")
	for key, value := range second {
		all := printed + w.said
		if key != "checksum" && (strings.Contains(all, value) || strings.Contains(all, base64.StdEncoding.EncodeToString([]byte(value)))) {
			t.Errorf("it has printed %s:\n%s", key, all)
		}
	}
	w.write("a,b.yaml", "adminPassword: second-word\nhost: second\nname: other.example.com\n")
	w.changes(true, "--yes")
	w.wantIn(w.asked, "Secret db: data.ca.crt")
	w.differs(second, "users", "ca.crt", "tls.crt", "tls.key", "checksum")

	w.check(os.Remove(filepath.Join(w.dir, "shop/prices.yaml")))
	w.entries = shop
	w.changes(false, "--yes")
	w.wantIn(w.said, "until --prune: ConfigMap shop/prices", "add-on db is no longer in the file")
	if _, err := w.apply("--prune"); exitcode.Of(err) != exitcode.Refused {
		t.Fatalf("declined: %v", err)
	}
	w.get("-n", "shop", "configmap", "prices")
	w.changes(true, "--prune", "--yes")
	w.wantIn(w.asked, "delete ConfigMap shop/prices", "delete Secret db/db", "Remove add-on db")
	w.get("namespace/db", "crd/tables.db.example.com", "configmap/mine")
	if got := w.get("-A", "configmap,secret", "-l", "hactl.dev/addon in (shop,db)", "-o", "name"); got != "" {
		t.Fatal("--prune has left", got)
	}

	w.entries = shop + "mine: {files: [mine.yaml]}"
	if _, err := w.apply("--yes", "--prune"); exitcode.Of(err) != exitcode.Refused || !strings.Contains(exitcode.HintOf(err), "--take-over mine") {
		t.Fatalf("another's name: %v", err)
	}
	w.changes(true, "--take-over")

	w.write("mine.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: mine}, data: {a: b}}")
	if _, err := w.apply("--yes"); err == nil || !strings.Contains(err.Error(), "to replace it: --recreate mine") {
		t.Fatalf("an immutable field: %v", err)
	}
	w.changes(true, "--recreate", "--yes")
	w.wantIn(w.asked+w.get("configmap", "mine", "-o", "yaml"), "recreate ConfigMap default/mine", "a: b")

	w.write("mine.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: mine}\ndate: {}\n")
	if _, err := w.apply(); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "mine.yaml:4: ConfigMap mine: date") {
		t.Fatalf("a misspelt field: %v", err)
	}
	if chart := os.Getenv("HACTL_CILIUM_CHART"); chart != "" {
		w.cilium(chart)
	}
}

// cilium applies the manual's recipe, with and then without its replacement of kube-proxy. No pod runs. chart is the
// directory install/kubernetes/cilium of Cilium's Go module.
func (w *workplace) cilium(chart string) {
	page, err := os.ReadFile("../../../docs/workers.md")
	w.check(err)
	_, values, _ := strings.Cut(string(page), "cat > cilium.yaml <<'END'\n")
	values, _, _ = strings.Cut(values, "END\n")
	w.entries = "cilium: {wait: false, helm: '" + chart + "', values: cilium.yaml, namespace: kube-system}"
	w.write("cilium.yaml", values)
	w.changes(true)
	w.changes(false)
	w.write("cilium.yaml", strings.Replace(values, "kubeProxyReplacement", "#", 1))
	r, err := w.apply()
	w.check(err)
	for _, c := range r.Addons[0].Changes {
		if c.Writes() != (c.String() == "ConfigMap cilium-config") && c.Kind != "DaemonSet" && c.Kind != "Deployment" {
			w.Errorf("%s %s", c.Action, c)
		}
	}
}
