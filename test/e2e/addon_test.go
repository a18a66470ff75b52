//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/test/must"
)

const (
	addonList = `{"apiVersion": "v1", "kind": "List", "items": [
  {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"colour": "blue"}},
  {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "till"}}
]}`
	addonSecret = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\nstringData: {password: open-sesame}\n"
	addonFaults = `apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  ports:
  - port: 80
    protocol: HTTP
---
apiVersion: v1
kind: ConfigMap
metadata: {name: typo}
dta: {a: b}
---
apiVersion: example.com/v1
kind: Unheard
metadata: {name: x}
`
)

// addonCommands takes an add-on through its life with hactl addon.
func (c *cluster) addonCommands(t *testing.T) {
	dir, root := t.TempDir(), c.root("m1")
	write := func(name, text string) {
		t.Helper()
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	hactl := func(code int, words string, want ...string) result {
		t.Helper()
		r := c.run(t.Context(), append(strings.Fields(strings.ReplaceAll(words, "DIR", dir+" -n till --create-namespace")), "--root", root)...)
		for _, w := range want {
			if !strings.Contains(r.stdout+r.stderr, w) {
				t.Errorf("want %q from %v", w, r)
			}
		}
		if text := r.stdout + r.stderr; r.code != code || strings.Contains(text, "open-sesame") || strings.Contains(text, "b3Blbi1zZXNhbW") {
			t.Fatalf("want exit code %d and no password from %v", code, r)
		}
		return r
	}
	has := func(want string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), c.kubectl, "--kubeconfig", filepath.Join(c.Dir, superAdmin), "-n", "till", "get", "configmap/settings", "secret/login",
			"--ignore-not-found", "-o", "jsonpath={range .items[*]}{.kind}{.data.colour} {end}").Output()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Fatalf("the cluster has %q (%v), want %q", got, err, want)
		}
	}

	write("list.json", addonList)
	write("secret.yaml", addonSecret)
	write("faults.yaml", addonFaults) // found although the namespace does not exist yet
	hactl(exitcode.Usage, "addon apply till DIR", "faults.yaml:7: Service till/web: spec.ports[0].protocol", "faults.yaml:12: ConfigMap till/typo: dta", "faults.yaml:15: Unheard")
	write("faults.yaml", "")
	hactl(exitcode.OK, "addon apply till DIR --dry-run", "would create ConfigMap till/settings", "would create ClusterRole till")
	hactl(exitcode.Usage, "addon ls till", "there is no add-on till")
	hactl(exitcode.OK, "addon apply till DIR", "created Secret till/login", "add-on till is ready (4 of 4 objects ready)")
	has("ConfigMapblue Secret")
	hactl(exitcode.OK, "addon diff till DIR")
	hactl(exitcode.OK, "status", "add-ons: ")

	write("list.json", strings.Replace(addonList, "blue", "green", 1))
	write("secret.yaml", strings.Replace(addonSecret, "sesame", "sesame2", 1))
	hactl(exitcode.Unhealthy, "addon diff till DIR", "-  colour: blue\n+  colour: green\n", "would update Secret till/login")
	write("faults.yaml", addonFaults)
	hactl(exitcode.Usage, "addon apply till DIR --yes", "faults.yaml:7: ")
	var l addon.Listing
	if err := json.Unmarshal([]byte(hactl(exitcode.OK, "addon ls till -o json").stdout), &l); err != nil || l.Addons[0].Generation != 1 {
		t.Fatalf("a refused apply has changed the add-on: %+v, %v", l, err)
	}

	write("faults.yaml", "")
	write("secret.yaml", "")
	hactl(exitcode.Refused, "addon apply till DIR", "delete Secret till/login", "--yes")
	hactl(exitcode.OK, "addon apply till DIR --yes", "deleted Secret till/login", "updated ConfigMap till/settings")
	has("ConfigMapgreen")

	hactl(exitcode.OK, "addon disable till --yes", "kept Namespace till", "add-on till is disabled")
	has("")
	hactl(exitcode.OK, "addon enable till")
	has("ConfigMapgreen")
	hactl(exitcode.Refused, "addon rm till")
	hactl(exitcode.OK, "addon rm till --yes", "add-on till is removed")
	has("")
	hactl(exitcode.OK, "addon enable dns --dry-run", "would create Deployment kube-system/coredns")
	hactl(exitcode.OK, "events --unit addon", "addon rm")
}
