//go:build e2e

package apply

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/programs"
)

func (w *workplace) useHelm(version string) {
	helm, err := programs.Conda(w.Context(), "kubernetes-helm", version)
	w.check(err)
	w.Setenv("PATH", filepath.Join(helm, "bin")+":"+filepath.Join(w.Bin, "kube")+":"+os.Getenv("PATH"))
}

// shell returns a user's command for the cluster.
func (w *workplace) shell(script string) *exec.Cmd {
	cmd := exec.CommandContext(w.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = w.dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + w.dir, "KUBECONFIG=" + w.Kubeconfig(), "HELM_NAMESPACE=" + w.namespace}
	return cmd
}

func (w *workplace) types(script string) string {
	w.Helper()
	out, err := w.shell(script).CombinedOutput()
	if err != nil {
		w.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// fails returns the first command of the hint.
func (w *workplace) fails(code int, words string, flags ...string) string {
	w.Helper()
	_, err := w.apply(flags...)
	if exitcode.Of(err) != code {
		w.Fatalf("%v; want exit code %d", err, code)
	}
	w.wantIn(w.said+err.Error()+exitcode.HintOf(err), words)
	command, _, _ := strings.Cut(exitcode.HintOf(err), ";")
	return command
}

func (w *workplace) data(object, key string) string {
	w.Helper()
	return w.get("-n", w.namespace, object, "-o", "jsonpath={.data."+key+"}")
}

// releases goes through a release's life with each Helm.
func (w *workplace) releases(t *testing.T) {
	for _, version := range []string{"3.19.0", "4.2.0"} {
		t.Run(version, func(t *testing.T) {
			w := &workplace{T: t, devMaster: w.devMaster, dir: t.TempDir(), namespace: "helm" + version[:1]}
			w.useHelm(version)
			w.check(os.CopyFS(w.dir, os.DirFS("testdata/addons")))
			for name, value := range map[string]string{
				"KUBECONFIG": os.DevNull, "HELM_KUBECONTEXT": "other", "HELM_KUBEASUSER": "nobody", "HELM_NAMESPACE": "other", "HELM_DEBUG": "1",
			} {
				t.Setenv(name, value)
			}
			w.entries = "app: {helm: ./app, values: [common.yaml, 'a,b.yaml'], namespace: " + w.namespace + "}"
			w.installAndUpgrade()
			w.failAndInterrupt()
			w.takeOverAndPrune()
			w.failFromTheStart()
			for _, story := range []func(*workplace){
				(*workplace).sharedObjects, (*workplace).hooksAndFailures, (*workplace).keptData, (*workplace).namesAndRepositories,
			} {
				story(w.withEmptyChart())
			}
		})
	}
}

func (w *workplace) installAndUpgrade() {
	w.write("common.yaml", "color: grey")
	w.write("a,b.yaml", "color: red")
	w.changes(true, "--dry-run")
	if got := w.get("namespace/"+w.namespace, "crd/routes.app.example.com", "--ignore-not-found"); got != "" {
		w.Fatal("a dry run has created", got)
	}
	w.changes(true)
	password := w.data("secret/app", "password")
	w.types("touch app/values.yaml; echo ' # a comment' >>common.yaml")
	w.changes(false)

	w.write("a,b.yaml", "color: blue")
	r, err := w.apply()
	w.check(err)
	w.wantIn(w.said, "upgrade release", "-  color: red", "+  color: blue", "token: '*** (changed)'", "is ready (revision 2)")
	if printed, _ := json.Marshal(r); strings.Contains(w.said+string(printed), password) || w.data("secret/app", "password") != password {
		w.Fatal("the password was printed, or has changed")
	}
	w.wantIn(w.data("configmap/seed", "color"), "red") // the install hook has run once

	w.types("helm rollback app")
	w.fails(exitcode.Refused, "this replaces revision 3")
	w.write("a,b.yaml", "color: red")
	w.changes(false)
	w.types("helm upgrade app ./app --set color=green")
	w.fails(exitcode.Refused, "-  color: green")
}

// No pod runs in this cluster, so a replica makes helm wait.
func (w *workplace) failAndInterrupt() {
	w.write("a,b.yaml", "replicas: 1")
	w.timeout = 2 * time.Second
	w.types(w.fails(exitcode.TimedOut, "helm rollback app 4", "--yes"))

	scaled := func(n int) string {
		return fmt.Sprintf("kubectl -n %s wait statefulset/app --timeout=3m --for=jsonpath={.spec.replicas}=%d", w.namespace, n)
	}
	w.write("a,b.yaml", "replicas: 2")
	ctx, interrupt := context.WithCancel(w.Context())
	wait := w.shell(scaled(2))
	go func() { wait.Run(); interrupt() }()
	w.timeout, w.ctx = 0, ctx
	w.fails(exitcode.Failed, "revision 5 has failed")
	w.ctx = nil

	w.types("helm upgrade app ./app --set replicas=3 --wait & " + scaled(3) + "; kill -9 $!") // it would refuse a pending release
	w.write("a,b.yaml", "")
	w.types(w.fails(exitcode.Refused, "is pending-upgrade", "--yes"))
	w.changes(true, "--yes")
	w.wantIn(w.data("configmap/app", "color"), "grey")
}

func (w *workplace) takeOverAndPrune() {
	app, other := w.entries, w.namespace+"-other"
	w.types("helm install mine ./app --set color=green --labels hactl.dev/digest=forged --create-namespace -n " + other)
	w.changes(false, "--prune", "--yes")
	w.entries = app + ", mine: {helm: ./app, namespace: " + other + "}"
	w.fails(exitcode.Refused, "that hactl has not installed", "--yes")
	w.changes(true, "--take-over", "--yes")
	w.wantIn(w.said, "Secret app gets another token", "+  color: none")

	w.entries = ""
	w.changes(false, "--yes")
	w.wantIn(w.said, "/app is no longer in the file")
	w.fails(exitcode.Refused, "delete Secret app", "--prune")
	w.types("kubectl label secret app hactl.dev/addon=heir -n " + other)
	w.types(w.fails(exitcode.Refused, "now belongs to add-on heir", "--prune", "--yes"))
	w.changes(true, "--prune", "--yes")
	w.get("-n", other, "secret", "app")
	if got := w.get("-n", w.namespace, "secrets", "-o", "name"); got != "" {
		w.Fatal("--prune has left", got)
	}
}

func (w *workplace) failFromTheStart() {
	w.entries = "app: {helm: ./app, values: common.yaml, namespace: " + w.namespace + "}"
	w.write("common.yaml", "replicas: -1")
	w.fails(exitcode.Failed, "run the hook ConfigMap seed")
	w.write("common.yaml", "raw: no-base64!")
	w.fails(exitcode.Refused, "the install hook ConfigMap seed may not have run")
	if _, err := w.apply("--yes"); err == nil || strings.Contains(err.Error(), w.data("secret/app", "password")) || strings.Contains(err.Error(), "no-base64") {
		w.Fatalf("a Secret that is refused: %v", err)
	}
	w.entries = ""
	w.changes(true, "--prune", "--yes")
	w.types("kubectl delete crd routes.app.example.com")
}

// limits applies what only Helm can install, with chart.
func (w *workplace) limits() {
	w.entries = "app: {chart: ./app}"
	w.fails(exitcode.Usage, "cannot also be a hook; "+useHelm)
	w.write("once.yaml", "once: true")
	w.entries = "app: {chart: ./app, values: [app/values.yaml, once.yaml]}"
	w.fails(exitcode.Usage, "has removed; "+useHelm)
	w.entries = "second: {chart: ./db, namespace: second}"
	w.fails(exitcode.Usage, "cannot share a CRD")
}
