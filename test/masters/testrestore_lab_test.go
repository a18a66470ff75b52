//go:build lab

package masters

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/testwait"
)

// The key of the Secrets is in a file that only extraArgs names. The agent's test restore, in its
// sandbox, starts an API server with it. Then the backup alone brings the Secret back on an empty machine.
func TestOwnEncryptionKeyComesBack(t *testing.T) {
	m := up(t, 1)
	const notYet = "/etc/hactl/cluster.yaml.d/not-yet.yaml"
	m.write(t, "m1", notYet, "etcd: {backup: {rehearse: never}}\n", 0o644)
	m.write(t, "m1", "/root/key.yaml", "---\n{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets], "+
		"providers: [aescbc: {keys: [{name: mine, secret: "+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))+"}]}]}]}", 0o600)
	m.write(t, "m1", "/etc/hactl/cluster.yaml", m.configText(t, "m1")+"apiServer: {extraArgs: {encryption-provider-config: /root/key.yaml}}\n", 0o644)
	m.bootstrap(t, []string{"m1"})
	m.kubectlOn(t, "m1", "create", "secret", "generic", "kept", "--from-literal=word=before")
	m.saved(t, "m1") // so that the agent has one to test at its next check
	backup, key := m.save(t, "m1")
	m.shell(t, "m1", "rm "+notYet)
	testwait.For(t, "the scheduled test restore", 3*patience, func() error {
		var r status.Report
		if m.run(t.Context(), "m1", "status", "-o", "json").decode(&r) != nil || r.Backups == nil || r.Backups.TestRestore == nil {
			return errors.New("there was none")
		}
		if r.Backups.TestRestore.Error != "" {
			t.Fatalf("%+v", r.Backups.TestRestore)
		}
		return nil
	})

	m.empty(t, "m1")
	m.write(t, "m1", savedAs, backup, 0o600)
	m.write(t, "m1", savedKey, key, 0o600)
	if o := m.restore(t, "m1"); o.code != 0 || !strings.Contains(o.stderr, "read all Secrets") {
		t.Fatal(o)
	}
	if word := m.kubectlOn(t, "m1", "get", "secret", "kept", "-o", "jsonpath={.data.word}"); word != base64.StdEncoding.EncodeToString([]byte("before")) {
		t.Errorf("the Secret has %q", word)
	}
	m.healthy(t, "m1")
}
