package restore

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/test/must"
)

// catches expects the real rule, whose name is empty, to pass, and every mutant to fail. judge returns
// what went wrong.
func catches[T any](t *testing.T, rules map[string]T, judge func(*testing.T, T) string) {
	for name, rule := range rules {
		t.Run(cmp.Or(name, "the rule"), func(t *testing.T) {
			if wrong := judge(t, rule); name == "" && wrong != "" {
				t.Error(wrong)
			} else if name != "" && wrong == "" {
				t.Error("the mutant was not caught")
			}
		})
	}
}

func contentOf(path string) string {
	text, _ := os.ReadFile(path) // a missing file is empty
	return string(text)
}

func TestNamedFilesMutants(t *testing.T) {
	type planner func(layout.Layout, *config.Cluster, master.Archived) (master.FilePlan, error)
	alsoWrites := func(prefix string) planner {
		return func(l layout.Layout, c *config.Cluster, files master.Archived) (master.FilePlan, error) {
			p, err := master.PlanFiles(l, c, files, false)
			for _, path := range p.Unnamed {
				if strings.HasPrefix(path, prefix) {
					p.Missing = append(p.Missing, path)
				}
			}
			return p, err
		}
	}
	catches(t, map[string]planner{
		"": func(l layout.Layout, c *config.Cluster, files master.Archived) (master.FilePlan, error) {
			return master.PlanFiles(l, c, files, false)
		},
		"whatever the archive has is written": alsoWrites("/"),
		"Kubernetes' directory is trusted":    alsoWrites("/etc/kubernetes/manifests/"),
		"a file that is not restored names others": func(l layout.Layout, c *config.Cluster, files master.Archived) (master.FilePlan, error) {
			p, err := master.PlanFiles(l, c, files, false)
			for _, r := range master.References(c, files) {
				p.Missing = append(p.Missing, r.Path)
			}
			return p, err
		},
	}, func(t *testing.T, plan planner) string {
		l, c := layout.Layout{Root: t.TempDir()}, config.Default()
		c.APIServer.ExtraArgs = map[string]string{"admission-control-config-file": "/etc/admission.yaml", "audit-policy-file": "/etc/audit.yaml"}
		must.WriteFile(t, l.Under("/etc/admission.yaml"), "plugins: []")
		p, err := plan(l, c, master.Archived{
			"etc/admission.yaml": []byte("plugins: [{path: /etc/cron.d/extra}]"), "etc/audit.yaml": []byte("named"),
			"etc/cron.d/extra": []byte("a job"), "etc/kubernetes/manifests/pod.yaml": []byte("a pod"),
		})
		must.Do(t, errors.Join(err, p.Write()))
		for path, want := range map[string]string{"/etc/admission.yaml": "plugins: []", "/etc/audit.yaml": "named", "/etc/cron.d/extra": "", "/etc/kubernetes/manifests/pod.yaml": ""} {
			if got := contentOf(l.Under(path)); got != want {
				return fmt.Sprintf("%s has %q, want %q", path, got, want)
			}
		}
		return ""
	})
}

// The mutants are told of a configuration, or of files, that name less than the real ones.
func TestCompleteBackupMutants(t *testing.T) {
	type misleader func(t *testing.T, c *config.Cluster, dir string)
	catches(t, map[string]misleader{
		"": func(*testing.T, *config.Cluster, string) {},
		"extraArgs name no files": func(_ *testing.T, c *config.Cluster, _ string) {
			delete(c.APIServer.ExtraArgs, "encryption-provider-config")
		},
		"singletons name no files": func(_ *testing.T, c *config.Cluster, _ string) { c.Singletons = nil },
		"a file names no other file": func(t *testing.T, _ *config.Cluster, dir string) {
			must.WriteFile(t, dir+"/admission.yaml", "plugins: []")
		},
	}, func(t *testing.T, mislead misleader) string {
		l, c, dir := layout.Layout{Root: t.TempDir()}, config.Default(), t.TempDir()
		c.Name = "prod"
		named := map[string]string{"key.yaml": "a key", "admission.yaml": "plugins: [{path: plugin.yaml}]", "plugin.yaml": "a plugin", "scheduler.yaml": "profiles: []"}
		for name, text := range named {
			must.WriteFile(t, filepath.Join(dir, name), text)
		}
		c.APIServer.ExtraArgs = map[string]string{"encryption-provider-config": dir + "/key.yaml", "admission-control-config-file": dir + "/admission.yaml"}
		c.Singletons = []config.Singleton{{Name: config.KubeScheduler, ExtraArgs: map[string]string{"config": dir + "/scheduler.yaml"}}}
		mislead(t, c, dir)
		must.Get(master.EnsureSecrets(l, c))(t)
		files := must.Get(master.BackupFiles(l, c))(t)
		for name := range named {
			if _, ok := master.Archived(files).Read(filepath.Join(dir, name)); !ok {
				return "the backup lacks " + name
			}
		}
		return ""
	})
}

// rotatedMaster returns the options for a stopped master whose key for Secrets is newer than the
// backup's, that key, and the ID of its etcd cluster.
func rotatedMaster(t *testing.T, database []byte) (o Options, key, clusterID string) {
	t.Helper()
	m := newMachines(t, 1)[0]
	secrets := must.Get(master.EnsureSecrets(m.Layout, m.Cluster))(t)
	o = Options{Machine: converge.Config{Layout: m.Layout, Name: m.Name, Offline: true}, Source: sourceOf("prod-1", database, secrets)}
	first := must.Get(Run(t.Context(), o))(t)
	key = m.rotateKey()
	o.Source = sourceOf("prod-2", database, secrets)
	return o, key, first.Etcd.ClusterID
}

func TestUndoMutants(t *testing.T) {
	t.Parallel()
	database := databaseOf(t, 1)
	catches(t, map[string]func(*undoPlan){
		"":                         func(*undoPlan) {},
		"only the data comes back": func(u *undoPlan) { u.files = nil },
		"only the keys come back":  func(u *undoPlan) { u.data = nil },
	}, func(t *testing.T, mutate func(*undoPlan)) string {
		o, key, clusterID := rotatedMaster(t, database)
		l := o.Machine.Layout
		must.Get(Run(t.Context(), o))(t)
		u := must.Get(planUndo(l, ""))(t)
		mutate(u)
		must.Get(newSession(o).applyUndo(t.Context(), u, false))(t)
		if own, err := local.Generation(l); err != nil || own.ClusterID != clusterID {
			return fmt.Sprintf("the data is of %v (%v)", own, err)
		}
		if contentOf(kube.EncryptionFile(l)) != key {
			return "the key for Secrets does not belong to the data"
		}
		return ""
	})
}
