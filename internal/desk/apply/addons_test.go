package apply

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

func TestAddonsAreReadBeforeAnyLogin(t *testing.T) {
	for entry, want := range map[string]string{
		"{files: [shop, shop/prices.yaml]}":    "<nil>",
		"{chart: repo/db, version: 1.0.0}":     "<nil>",
		"{files: [shoe]}":                      "testdata/addons/shoe: no such file",
		"{files: [db]}":                        "must be rendered first",
		"{files: [db/values.yaml]}":            "values.yaml:1: is not a Kubernetes object",
		"{files: ['https://example.com/a']}":   "URLs are not fetched",
		"{chart: repo/db}":                     "addons.a: chart: stat testdata/addons/repo/db",
		"{chart: db, version: 9.0.0}":          "has its own",
		"{chart: db, values: production.yaml}": "addons.a: values: open testdata/addons/production.yaml",

		"{chart: db, values: encrypted/values.yaml}":                  "encrypted/values.yaml: SOPS has encrypted",
		"{helm: db, values: [db/values.yaml, encrypted/values.yaml]}": "encrypted/values.yaml: SOPS has encrypted",
		"{helm: encrypted}":         "addons.a: helm: testdata/addons/encrypted/values.yaml: SOPS has encrypted",
		"{helm: 'oci://r.test/db'}": "needs its version",

		"{chart: encrypted}":                                     "encrypted/values.yaml: SOPS has encrypted",
		"{chart: db, values: shop}":                              "is a directory",
		"{chart: db, version: 1.0.0}":                            "<nil>",
		"{chart: shop}":                                          "write files:",
		"{chart: ./pg, version: 1.0.0}":                          "no such file",
		"{chart: pg, version: 1.0.0}":                            "helm would not find it",
		"{chart: 'repo/db:1.0.0'}":                               "helm would not find it",
		"{chart: r.test/charts/db, version: 1.0.0}":              "oci://REGISTRY/NAME",
		"{chart: repo/db, version: latest}":                      "needs its version",
		"{chart: repo/db, version: ^1.2}":                        "<nil>",
		"{chart: 'oci://r.test:5000/db'}":                        "needs its version",
		"{chart: 'oci://r.test:5000/db:1.0.0'}":                  "<nil>",
		"{chart: 'oci://r.test/db', version: 1.0.0}":             "<nil>",
		"{chart: 'oci://r.test/db:1.0.0', version: 2.0.0}":       "chart names 1.0.0",
		"{chart: 'oci://r.test/Acme/db', version: 1.0.0}":        "lower case",
		"{chart: 'https://r.test/db-1.0.0.tgz'}":                 "<nil>",
		"{chart: 'https://r.test/db-1.0.0.tgz', version: 1.0.0}": "<nil>",
		"{chart: 'https://r.test/db-1.0.0.tgz', version: 2.0.0}": "chart names 1.0.0",
		"{chart: 'https://r.test/charts', version: 1.0.0}":       "helm repo add",
		"{chart: 'https://r.test/db-1.0.0.tgz', version: ^1}":    "<nil>",
		"{chart: 'https://r.test/assets/123', version: 1.0.0}":   "<nil>",
		"{chart: 'plugin://charts/db', version: 1.0.0}":          "<nil>",

		"{helm: 'https://artifacthub.io/packages/helm/bitnami/postgresql/15.5.0', version: 15.5.0}": "a web page",
		"{helm: 'https://github.com/a/b/tree/v1.2.3/charts/b', version: 1.2.3}":                     "a web page",
		"{helm: 'https://r.test/api/v4/projects/123/packages/helm/stable', version: 1.2.3}":         "helm repo add",
		"{helm: 'https://r.test/api/v4/projects/123/packages/helm/stable/charts/db-1.2.3.tgz'}":     "<nil>",

		"{helm: repo/db, version: xyz}":                            "helm cannot read",
		"{helm: 'oci://r.test/db', version: 1.22.3.4}":             "helm cannot read",
		"{helm: 'https://r.test/assets/123', version: 1.2.3.4}":    "<nil>",
		"{helm: repo/db, version: v1.2.3-rc.1.2+b7}":               "<nil>",
		"{helm: repo/db, version: '>= 1.2, <2 || 3.x || 4 - 5.*'}": "<nil>",

		"{chart: 'oci://r.test/db@sha256:" + strings.Repeat("0", 64) + "'}": "<nil>",
	} {
		_, err := ReadAddons(clusterOf(t, oneMaster+"addons: {a: "+entry+"}"), "testdata/addons")
		if !strings.Contains(fmt.Sprint(err), want) || err != nil && exitcode.Of(err) != exitcode.Usage {
			t.Errorf("%s: %v; want %s", entry, err, want)
		}
	}
}

func TestAChartThatMayChangeIsNamed(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, os.CopyFS(filepath.Join(dir, "charts"), os.DirFS("testdata/addons")))
	for entry, want := range map[string]string{
		"{helm: repo/db, version: '>=2.0.0'}":         "version >=2.0.0 is a range",
		"{chart: 'oci://r.test/db', version: '1.2'}":  "is a range",
		"{helm: repo/db, version: '1.2.3||2.0.0'}":    "is a range",
		"{helm: repo/db, version: '*'}":               "is a range",
		"{helm: charts/db, version: 1.0.0}":           "write ./charts/db",
		"{helm: charts/shop, version: 1.0.0}":         "",
		"{helm: charts/db}":                           "",
		"{helm: repo/db, version: v1.2.3-rc.1+b7}":    "",
		"{helm: 'oci://r.test/db:1.2.3'}":             "",
		"{helm: 'https://r.test/a.tgz', version: ^1}": "",
		"{files: [charts/shop]}":                      "",
	} {
		c := clusterOf(t, oneMaster+"addons: {a: "+entry+"}")
		got := AddonWarnings(c, dir)
		if faults := CheckAddons(c, dir); len(faults) > 0 || (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %v %v; want %q", entry, faults, got, want)
		}
	}
}

func TestASecondTraefikIsNamed(t *testing.T) {
	for chart, is := range map[string]bool{
		"traefik/traefik": true, "oci://r.test/helm/traefik:39.0.0": true, "./traefik/": true, "https://r.test/traefik-39.0.0.tgz": true,
		"traefik/whoami": false, "traefik/traefik-crds": false, "./my-traefik": false,
	} {
		for _, enabled := range []bool{true, false} {
			c := clusterOf(t, oneMaster+fmt.Sprintf("addons: {ingress: {enabled: %v}, a: {helm: %q}}", enabled, chart))
			if got := fmt.Sprint(AddonWarnings(c, t.TempDir())); strings.Contains(got, "is Traefik, too") != (is && enabled) {
				t.Errorf("%s, with the ingress %v: %s", chart, enabled, got)
			}
		}
	}
}

func TestAChartThatFailsStopsTheRunBeforeAnyChange(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	cfg := configOn(clusterOf(t, oneMaster+"addons: {db: {chart: db}}"), answers(func(c remote.Command) string {
		switch {
		case slices.Contains(c.Args, "survey"):
			return "systemd\nhactl\nkubelet\nfree 9999999\nend\n"
		case slices.Contains(c.Args, "lock"):
			io.WriteString(c.Stdout, "locked\n")
			io.Copy(io.Discard, c.Stdin)
		case slices.Contains(c.Args, "put"), slices.Contains(c.Args, "bootstrap"):
			t.Errorf("it has run %.80q", c.Args)
		}
		return ""
	}))
	var err error
	if cfg.Addons, err = ReadAddons(cfg.Cluster, "testdata/addons"); err == nil {
		_, err = Run(t.Context(), cfg)
	}
	if fmt.Sprint(err) != "addons.db: a chart needs helm on this machine" {
		t.Error(err)
	}
}

func TestAChartThatFailsHoldsUpNoRepair(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for verdict, stops := range map[status.Verdict]bool{status.Healthy: true, status.Degraded: false, status.Down: false} {
		master := answers(func(remote.Command) string { return "v1\n" })
		cfg := configOn(clusterOf(t, oneMaster+"addons: {db: {chart: db}}"), master)
		cfg.Addons, _ = ReadAddons(cfg.Cluster, "testdata/addons")
		r := running(cfg, verdict)
		if err := r.addons.check(t.Context()); (err != nil) != stops || r.addons.apply(t.Context()) == nil {
			t.Errorf("%s: %v", verdict, err)
		}
	}
}

func TestOnlyAnOrdinaryRunTouchesAddons(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*Config)
		want string
	}{
		"ordinary":        {func(*Config) {}, "review shop, store shop, wait shop"},
		"prune":           {func(c *Config) { c.Prune = true }, "review shop, store shop, wait shop, review old, store old, wait old"},
		"a master's file": {func(c *Config) { c.Prune, c.Addons.Incomplete = true, true }, "review shop, store shop, wait shop"},
		"dry run":         {func(c *Config) { c.Prune, c.DryRun = true, true }, "review shop, review old"},
		"declined":        {func(c *Config) { c.Confirm = func(string) (bool, error) { return false, nil } }, "review shop"},
		"restore":         {func(c *Config) { c.Prune, c.Backup = true, &plan.Backup{} }, ""},
		"adoption":        {func(c *Config) { c.Adopt = plan.AdoptApply }, ""},
	} {
		var steps []string
		master := answers(func(c remote.Command) string {
			if c.Stdin == nil {
				return `{"addons": [{"name": "dns", "builtIn": true}, {"name": "by-hand"},
					{"name": "old", "fromFile": true}, {"name": "shop", "fromFile": true}]}`
			}
			request, _ := io.ReadAll(c.Stdin)
			steps = append(steps, strings.Split(string(request), `"`)[3]+" "+c.Args[len(c.Args)-1])
			return `{"differs": true, "question": "Delete?"}`
		})
		cfg := configOn(clusterOf(t, oneMaster+"addons: {shop: {files: [shop]}}"), master)
		cfg.Confirm = func(string) (bool, error) { return true, nil }
		cfg.Addons, _ = ReadAddons(cfg.Cluster, "testdata/addons")
		c.edit(&cfg)
		r := running(cfg, status.Healthy)
		if err := r.addons.apply(t.Context()); strings.Join(steps, ", ") != c.want || (err != nil) != (name == "declined") {
			t.Errorf("%s: %q, %v; want %s", name, steps, err, c.want)
		}
		notes := fmt.Sprint(r.result.Notes)
		if strings.Contains(notes, "add-on old is no") != (name == "ordinary" || name == "restore") || strings.Contains(notes, "by-hand") {
			t.Errorf("%s: %s", name, notes)
		}
	}
}

func TestOnlyPruneWithTheUsersFileUninstalls(t *testing.T) {
	for note, edit := range map[string]func(*Config){
		"is no longer in the file":           func(c *Config) { c.Prune = false },
		"stays, because this file is a copy": func(c *Config) { c.Addons.Incomplete = true },
		"is not in the file":                 func(c *Config) { c.Backup = &plan.Backup{} },
	} {
		master := answers(func(c remote.Command) string {
			if slices.Contains(c.Args, "secrets") {
				return "db.v1  hactl.dev/digest=d,status=deployed,version=1\n"
			}
			return "configmap/hactl-helm.shop.db\n"
		})
		cfg := configOn(clusterOf(t, oneMaster), master)
		cfg.Prune = true
		edit(&cfg)
		r := running(cfg, status.Healthy)
		if err := r.addons.apply(t.Context()); err != nil || !strings.Contains(fmt.Sprint(r.result.Notes), "release shop/db "+note) {
			t.Errorf("%s: %v, %q", note, err, r.result.Notes)
		}
	}
}

func TestAReleaseWaitsForTheCRDsOfBuiltInAddons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Desired: plan.Desired{Cluster: clusterOf(t, oneMaster+"addons: {ingress: {enabled: true}, db: {helm: db}}")}}
		cfg.Addons, _ = ReadAddons(cfg.Cluster, "testdata/addons")
		asked := 0
		master := answers(func(c remote.Command) string {
			if slices.Contains(c.Args, "api-versions") {
				asked++
			}
			if asked < 3 {
				return "v1"
			}
			return strings.Join(cfg.Addons.builtIn, "\n")
		})
		cfg.Host = func(config.Machine) remote.Runner { return master }
		r := running(cfg, status.Healthy)
		r.plan.Stages = []plan.Stage{{}}
		r.releases.awaitBuiltInAPIs(t.Context())
		if asked != 3 {
			t.Errorf("it has asked %d times", asked)
		}
	})
}

func TestSourcesAreNamedAfterTheirTemplates(t *testing.T) {
	const manifests = "---\n# Source: db/crds/a.yaml\na: 1\n---\nb: 2\n---\n# Source: db/templates/c.yaml\nc: 3\n"
	for _, before := range []string{"", "Pulled: example.com/db:1_a\nexample.com/db:1_a contains an underscore.\n\n"} {
		var got string
		for _, s := range helmSources([]byte(before+manifests), "db") {
			got += fmt.Sprintf("%s=%s;", strings.TrimSuffix(s.Name, " as rendered"), s.Text)
		}
		if got != "db=;db/crds/a.yaml=a: 1\n---\nb: 2\n;db/templates/c.yaml=c: 3\n;" {
			t.Errorf("after %q: %q", before, got)
		}
	}
}
