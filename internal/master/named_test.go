package master

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// A backup has the files that flags and commands name, and those that these files name in turn.
func TestBackupFollowsEveryReference(t *testing.T) {
	l, _ := newSecrets(t)
	c, dir := prod(), t.TempDir()
	saved := map[string]string{
		"own key, 2.yaml":  "kind: EncryptionConfiguration",
		"sni.crt":          "cert",
		"sni.key":          "key",
		"admission.yaml":   "plugins:\n- {name: A, path: plugins/a.yaml}\n- {name: B, configuration: {staticManifestsDir: DIR/policies/}}",
		"plugins/a.yaml":   `{"imagePolicy": {"kubeConfigFile": "DIR/hook.conf"}}`,
		"policies/p.yaml":  "kind: ValidatingAdmissionPolicy",
		"hook.conf":        "\ufeffclusters:\r\n- cluster: {certificate-authority: hook.crt}\r\nusers:\r\n- user: {client-key: DIR/hook.key, tokenFile: hook.conf}\r\n",
		"hook.crt":         "cert",
		"hook.key":         "key",
		"authz.yaml":       "authorizers: [{webhook: {connectionInfo: {kubeConfigFile: DIR/authz.conf}}}]",
		"authz.conf":       "kind: Config",
		"scheduler.yaml":   "extenders: [{tlsConfig: {caFile: DIR/extender.crt}}]\nclientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}",
		"extender.crt":     "cert",
		"report.sh":        "#!/bin/sh",
		"report settings":  "a=b",
		"in-a-command.ini": "a=b",
	}
	others := map[string]string{"audit.log": "a line", "binary": "\x7fELF", "data": strings.Repeat("x", largestOptional+1)}
	for _, files := range []map[string]string{saved, others} {
		for name, text := range files {
			must.Do(t, atomicfile.MkdirWrite(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600, 0o700))
		}
	}
	c.APIServer.AuthorizationFile = dir + "/authz.yaml"
	c.APIServer.ExtraArgs = map[string]string{
		"encryption-provider-config": dir + "/own key, 2.yaml", "admission-control-config-file": dir + "//admission.yaml",
		"tls-sni-cert-key": dir + "/sni.crt," + dir + "/sni.key:a.example,b.example", "audit-policy-file": dir + "/gone.yaml",
		"audit-log-path": dir + "/audit.log", "etcd-prefix": "/registry", "runtime-config": "api/all=true", "tls-cert-file": "/etc/kubernetes/pki/apiserver.crt",
	}
	c.Singletons = []config.Singleton{
		{Name: config.KubeScheduler, ExtraArgs: map[string]string{"config": dir + "/scheduler.yaml"}},
		{Name: "a", Command: []string{dir + "/report.sh", "--settings=" + dir + "/report settings", dir, dir + "/data", "https://example.com/x"}},
		{Name: "b", Command: []string{dir + "/binary", "-c", "run -f '" + dir + "/in-a-command.ini' >/dev/null"}},
	}
	files := must.Get(BackupFiles(l, c))(t)
	var want []string
	for name := range saved {
		want = append(want, filepath.Join(dir, name))
	}
	slices.Sort(want)
	files["etc/cron.d/extra"] = []byte("named by nothing")
	if plan, err := PlanFiles(l, c, files, false); err != nil || !slices.Equal(plan.Missing, want) {
		t.Errorf("a restore writes\n%q (%v), want\n%q", plan.Missing, err, want)
	}
	lacks := NotBackedUp(c)
	for i, name := range []string{"it is a directory", "/binary (named by b's command)", "/data", "/gone.yaml (named by apiServer.extraArgs.audit-policy-file)"} {
		if len(lacks) != 4 || !strings.Contains(lacks[i], name) {
			t.Errorf("want %s among four: %q", name, lacks)
		}
	}
}

func TestOptionalFilesNeverOverfillABackup(t *testing.T) {
	l, _ := newSecrets(t)
	c, dir := prod(), t.TempDir()
	write := func(name string, size int) string {
		path := filepath.Join(dir, name)
		must.Do(t, atomicfile.MkdirWrite(path, []byte(strings.Repeat("#", size)), 0o600, 0o700))
		return path
	}
	c.APIServer.TokenAuthFile = write("tokens", roomInBytes-largestOptional)
	large, small := write("large", largestOptional), write("small", 10)
	c.Singletons = []config.Singleton{{Name: "a", Command: []string{"run", large, small}}}
	files := must.Get(BackupFiles(l, c))(t)
	for path, want := range map[string]bool{c.APIServer.TokenAuthFile: true, small: true, large: false} {
		if _, got := files[relative(path)]; got != want {
			t.Errorf("%s is in the backup: %v", path, got)
		}
	}
	if lacks := NotBackedUp(c); len(lacks) != 1 || !strings.HasPrefix(lacks[0], large) || !strings.Contains(lacks[0], "no room") {
		t.Errorf("warnings: %q", lacks)
	}
}
