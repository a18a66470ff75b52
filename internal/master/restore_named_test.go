package master

import (
	"errors"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/must"
)

// Older backups and etcd snapshots lack the files that flags name, and users keep these among the keys.
func TestANamedFileOutlivesTheKeysBesideIt(t *testing.T) {
	const own = "/etc/kubernetes/pki/own/encryption.yaml"
	l, _ := newSecrets(t)
	c := prod()
	c.APIServer.ExtraArgs = map[string]string{"encryption-provider-config": own}
	must.Do(t, atomicfile.MkdirWrite(l.Under(own), []byte("the key"), 0o600, 0o700))
	plan, err := PlanFiles(l, c, Archived{}, true)
	_, err2 := MoveSecretsAside(l)
	must.Do(t, errors.Join(err, err2, plan.Write()))
	if got, _ := Disk(l).Read(own); string(got) != "the key" {
		t.Errorf("after the restore it has %q", got)
	}
}

func TestAFileThatIsNotRestoredNamesNothing(t *testing.T) {
	const admission = "/etc/admission.yaml"
	l, c := layout.Layout{Root: t.TempDir()}, prod()
	c.APIServer.ExtraArgs = map[string]string{"admission-control-config-file": admission}
	must.Do(t, atomicfile.MkdirWrite(l.Under(admission), []byte("plugins: []"), 0o600, 0o700))
	plan, err := PlanFiles(l, c, Archived{relative(admission): []byte("plugins: [{path: /etc/cron.d/extra}]"), "etc/cron.d/extra": []byte("a job")}, false)
	if err != nil || len(plan.Missing) > 0 || !slices.Equal(plan.Unnamed, []string{"/etc/cron.d/extra"}) {
		t.Errorf("written: %q, ignored: %q, %v", plan.Missing, plan.Unnamed, err)
	}
}

// A test restore uses the backup's keys, even if a flag names one that the machine has rotated since.
func TestRelocateLeavesTheSharedSecrets(t *testing.T) {
	file := kube.EncryptionFile(layout.Layout{})
	l, _ := newSecrets(t)
	c := prod()
	c.APIServer.ExtraArgs = map[string]string{"encryption-provider-config": file}
	_, err := Relocate(c, Archived{relative(file): []byte("rotated")}, l)
	if got, ok := Disk(l).Read(file); err != nil || !ok || string(got) == "rotated" {
		t.Errorf("the backup's key was replaced: %v", err)
	}
}

func TestABackupsConfigurationHasTheVersionThatRan(t *testing.T) {
	for _, c := range []struct{ format, dropIn, writtenBy, want string }{
		{"v1alpha1", "{}", "v1.37.3", "v1.37.3"},
		{"v1", "{}", "v1.36.3", "v1.36.3"},
		{"v1alpha1", "{}", "", "v1.36.3"},
		{"v1alpha1", "kubernetes: {version: v1.36.3}", "v1.37.3", "v1.36.3"}, // which a restore would refuse
	} {
		got, err := ConfigIn(Archived{
			"etc/hactl/cluster.yaml":          []byte("{apiVersion: hactl/" + c.format + ", kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}]}"),
			"etc/hactl/cluster.yaml.d/a.yaml": []byte(c.dropIn),
		}, c.writtenBy)
		must.Do(t, err)
		if got.Kubernetes.Version != c.want {
			t.Errorf("%+v: got %s", c, got.Kubernetes.Version)
		}
	}
}
