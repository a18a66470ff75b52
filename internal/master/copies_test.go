package master

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// copied returns a configuration after CopyNamed in a directory with the files.
func copied(t *testing.T, fields string, files map[string]string) (*config.Cluster, Archived, error) {
	dir := t.TempDir()
	for name, text := range files {
		must.Do(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	text := "{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], " + strings.ReplaceAll(fields, "$DIR", dir) + "}"
	c := must.Get(config.Parse("cluster.yaml", []byte(text)))(t)
	copies, err := CopyNamed(c, dir)
	onMaster := Archived{}
	for path, file := range copies {
		onMaster[relative(path)] = file.Content
	}
	return c, onMaster, err
}

func TestAMasterGetsAllThatItsConfigurationNames(t *testing.T) {
	const fields = `apiServer: {tokenAuthFile: ./my tokens.csv, extraArgs: {admission-control-config-file: api/admission.yaml, tls-sni-cert-key: "a.crt,a.key:a.test"}},
singletons: [{name: kube-scheduler, extraArgs: {config: ./scheduler.yaml}}], etcd: {backup: {s3: {credentialsFile: ./keys}}}`
	files := map[string]string{
		"my tokens.csv": "t,u,1", "a.crt": "certificate", "a.key": "key", "keys": "[default]",
		"scheduler.yaml":     "# as it is\nclientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}",
		"api/admission.yaml": "plugins: [{name: ImagePolicyWebhook, path: images.yaml}]",
		"api/images.yaml":    "imagePolicy: {kubeConfigFile: hook/config}",
		"api/hook/config":    "users: [{user: {client-key: key}}, {user: {exec: {command: /bin/login}}}]",
		"api/hook/key":       "one",
	}
	c, onMaster, err := copied(t, fields, files)
	must.Do(t, err)
	named, all := References(c, onMaster), ""
	for _, r := range named {
		text, ok := onMaster.Read(r.Path)
		if all += string(text); !ok {
			t.Errorf("%s names %s, which is not copied", r.By, r.Path)
		}
	}
	if len(named) != len(files) || !strings.Contains(all, files["scheduler.yaml"]) || !strings.Contains(all, "/bin/login") {
		t.Errorf("%v have:\n%s", named, all)
	}

	files["api/hook/key"] = "two"
	next, _, err := copied(t, fields, files)
	must.Do(t, err)
	for flag, changes := range map[string]bool{"admission-control-config-file": true, "tls-sni-cert-key": false} {
		if was, is := c.APIServer.ExtraArgs[flag], next.APIServer.ExtraArgs[flag]; (was != is) != changes {
			t.Errorf("with another key for the webhook, %s was %s, and is %s", flag, was, is)
		}
	}
}

func TestTheMastersOwnFilesAreNotRead(t *testing.T) {
	const fields = "apiServer: {tokenAuthFile: $DIR/a, extraArgs: {audit-policy-file: $DIR/a, tracing-config-file: etc/tracing.yaml, runtime-config: a}}"
	c, onMaster, err := copied(t, fields, map[string]string{"a": "another file at the same path"})
	if a := c.APIServer; err != nil || len(onMaster) > 0 || filepath.Base(a.TokenAuthFile) != "a" || a.ExtraArgs["tracing-config-file"] != "etc/tracing.yaml" {
		t.Errorf("%+v, %v, %v", a, onMaster, err)
	}
}

func TestAFileThatCannotBeCopied(t *testing.T) {
	for text, want := range map[string]string{
		"plugins: [{path: b}]":          "/b: no such file",
		"plugins: [{path: a}]":          "/a names itself",
		"{staticManifestsDir: ./rules}": "/rules: is a directory",
	} {
		_, _, err := copied(t, "apiServer: {extraArgs: {admission-control-config-file: a}}", map[string]string{"a": text, "rules/r": ""})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "apiServer.extraArgs.admission-control-config-file: /") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
