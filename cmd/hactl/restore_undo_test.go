package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/restore"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
)

// backedUp returns a backup of the master, and the file with its key. The master then writes /x/later.
func (m onlyMaster) backedUp() (file, key string) {
	m.Helper()
	file, key = filepath.Join(m.TempDir(), "prod.age"), filepath.Join(m.TempDir(), "key")
	m.run(func(cl *clientv3.Client) {
		m.succeeds("backup", "save", file, "--name", "m1")
		must.Get(cl.Put(m.Context(), "/x/later", "after"))(m.T)
	})
	m.write(key, m.read(filepath.Join(m.layout.PKI(), pki.RecoveryKeyFile)))
	return file, key
}

func (m onlyMaster) read(path string) []byte {
	m.Helper()
	return must.Get(os.ReadFile(path))(m.T)
}

func (m onlyMaster) write(path string, data []byte) {
	m.Helper()
	must.Do(m.T, atomicfile.MkdirWrite(path, data, 0o600, 0o700))
}

// rotateSecrets gives the master a new key for Secrets, and returns its file's content.
func (m onlyMaster) rotateSecrets() []byte {
	m.Helper()
	other := newOnlyMaster(m.T)
	text := m.read(kube.EncryptionFile(other.layout))
	m.write(kube.EncryptionFile(m.layout), text)
	return text
}

func TestRestoreFromBeforeARotationAndUndo(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	m := newOnlyMaster(t)
	file, key := m.backedUp()
	retired := m.read(kube.EncryptionFile(m.layout))
	restore := func(args ...string) outcome {
		return try(t, "", append([]string{"restore", "--root", m.layout.Root, "--name", "m1", "--identity", key}, args...)...)
	}
	restores := func(args ...string) string {
		t.Helper()
		o := restore(append([]string{"--yes"}, args...)...)
		o.want(fmt.Sprint(args), exitcode.OK)
		return o.talk
	}
	has := func(when string, want []byte) {
		t.Helper()
		if !bytes.Equal(m.read(kube.EncryptionFile(m.layout)), want) {
			t.Errorf("%s, the key for Secrets does not belong to the data", when)
		}
	}
	restore("--undo", "--yes").want("an undo before any restore", exitcode.Refused)

	// The keys are rotated after the restore.
	restores(file)
	m.rotateSecrets()
	restores("--undo")
	has("after the first undo", retired)
	if !etcddata.Rewound(m.layout.State()) {
		t.Error("nothing says that the revision has to be bumped")
	}

	current := m.rotateSecrets()
	for _, args := range [][]string{{file}, {file, "--dry-run"}} { // the first ends at its question
		if talk := restore(args...).talk; !strings.Contains(talk, "Retired keys become valid") || !strings.Contains(talk, "hactl secrets rotate") || strings.Contains(talk, "rotate-sa") {
			t.Errorf("%q does not say which keys come back:\n%s", args, talk)
		}
	}
	m.run(func(*clientv3.Client) {
		restore(file, "--yes").want("beside the running member", exitcode.Refused)
	})
	has("after a refusal", current)

	restores(file)
	has("after the restore", retired)
	m.run(func(*clientv3.Client) {
		restore("--undo", "--yes").want("an undo beside the running member", exitcode.Refused)
	})
	has("after a refused undo", retired)
	restores("--undo")
	if talk := restores("--undo"); !strings.Contains(talk, "already been undone") {
		t.Errorf("a second undo:\n%s", talk)
	}
	has("after the undo", current)

	_, aside, _ := strings.Cut(restores(file), "its old data is in ")
	aside, _, _ = strings.Cut(aside, ". Next")
	restores("--put-back", aside)
	has("after --put-back", current)
	m.wantKey("/x/later", "after the undo")
}

// withFiles writes a backup like the one in file, with more files.
func (m onlyMaster) withFiles(file, key string, more map[string]string) string {
	m.Helper()
	ids, err := backup.ReadIdentities(key)
	to, err2 := backup.Recipients(m.read(key), nil)
	must.Do(m.T, errors.Join(err, err2))
	r, err := backup.NewReader(bytes.NewReader(m.read(file)), ids...)
	must.Do(m.T, err)
	defer r.Close()
	for name, text := range more {
		r.Files[name] = []byte(text)
	}
	var out bytes.Buffer
	_, err = backup.Write(&out, to, backup.Content{Manifest: r.Manifest, Files: r.Files, Snapshot: func(begin func(int64) (io.Writer, error)) (string, error) {
		w, err := begin(r.Manifest.Size)
		if err != nil {
			return "", err
		}
		sum := sha256.New()
		err = r.Snapshot(io.MultiWriter(w, sum))
		return hex.EncodeToString(sum.Sum(nil)), err
	}})
	must.Do(m.T, err)
	m.write(file+".more", out.Bytes())
	return file + ".more"
}

func TestRestoreWritesOnlyNamedFiles(t *testing.T) {
	m := newOnlyMaster(t)
	file, key := m.backedUp()
	unnamed := []string{"etc/cron.d/extra", "etc/kubernetes/manifests/pod.yaml", "etc/kubernetes/pki/apiserver.key", "etc/hactl/cluster.yaml.bak"}
	more := map[string]string{
		"etc/hactl/cluster.yaml.d/s3.yaml": "etcd: {backup: {s3: {credentialsFile: /etc/s3/keys, caFile: /etc/s3/ca.crt}}}\n",
		"etc/s3/keys":                      "theirs", "etc/s3/ca.crt": "theirs", "etc/hactl/token": "theirs",
	}
	for _, name := range unnamed {
		more[name] = "theirs"
	}
	file = m.withFiles(file, key, more)
	next := layout.Layout{Root: t.TempDir()}
	m.write(next.Under("/etc/s3/ca.crt"), []byte("ours"))
	args := []string{"restore", file, "--identity", key, "--root", next.Root, "--name", "m1"}
	_, talk, _ := hactl(t, "", args...)
	must.Contain(t, talk, "are written:\n  /etc/hactl/token\n  /etc/s3/keys\n", "stay as they are:\n  /etc/s3/ca.crt\n", "does not name them:\n  /etc/cron.d/extra\n")
	try(t, "", append(args, "--yes")...).want("the restore", exitcode.OK)
	for _, name := range unnamed {
		if _, err := os.Lstat(next.Under(name)); err == nil {
			t.Errorf("%s was written", name)
		}
	}
	for name, want := range map[string]string{"/etc/s3/keys": "theirs", "/etc/hactl/token": "theirs", "/etc/s3/ca.crt": "ours", "/etc/kubernetes/pki/" + pki.RecoveryKeyFile: string(m.read(key))} {
		if got := m.read(next.Under(name)); string(got) != want {
			t.Errorf("%s has %q", name, got)
		}
	}
}

func TestARepeatedRestoreEndsDifferently(t *testing.T) {
	for _, asJSON := range []bool{false, true} {
		var out, talk bytes.Buffer
		must.Do(t, printRestored(&env{stdout: &out, stderr: &talk}, &restore.Result{Start: &converge.Result{Cluster: "prod"}, Unchanged: true}, asJSON))
		if !strings.HasPrefix(talk.String(), "\nNothing was restored") || !strings.Contains(talk.String(), "--again") || strings.Contains(out.String(), `"unchanged": true`) != asJSON {
			t.Errorf("%s%s", &out, &talk)
		}
	}
}

func TestRestoreKeepsLaterRecoveryKeys(t *testing.T) {
	m := newOnlyMaster(t)
	file, key := m.backedUp()
	old := m.read(key)
	next, err := backup.NewRecoveryKey("prod")
	personal, err2 := age.GenerateX25519Identity()
	must.Do(t, errors.Join(err, err2))
	rotated := backup.WithFormerKeys(next, old)
	restored := func(how string, l layout.Layout) {
		t.Helper()
		try(t, "", "restore", file, "--yes", "--identity", key, "--root", l.Root, "--name", "m1").want("the restore", exitcode.OK)
		if got, err := job.ReadRecoveryKey(l); !bytes.Equal(got, backup.WithFormerKeys(old, next)) {
			t.Errorf("%s, the key file is %q, %v", how, got, err)
		}
	}
	m.write(filepath.Join(m.layout.PKI(), pki.RecoveryKeyFile), rotated)
	m.rotateSecrets()
	restored("on a master that had the later key", m.layout)
	m.write(key, append([]byte(personal.String()+"\n"), rotated...))
	restored("on a new machine", layout.Layout{Root: t.TempDir()})
}

func TestRestoreAsksAboutCronJobs(t *testing.T) {
	m := newOnlyMaster(t)
	m.run(func(*clientv3.Client) {
		const due = `{"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"creationTimestamp": "2020-01-01T00:00:00Z"}, "spec": {"schedule": "@yearly"}}`
		m.putObject("/registry/cronjobs/shop/invoices", due)
	})
	file, key := m.backedUp()
	var talk bytes.Buffer
	result, err := restore.Run(t.Context(), restore.Options{
		Machine: converge.Config{Layout: m.layout, Name: "m1", Offline: true, Progress: &talk}, From: restore.From{Backup: file, Identity: key},
		Confirm: func(string) (bool, error) { return !strings.Contains(talk.String(), "shop/invoices"), nil },
	})
	if changed, _ := filepath.Glob(m.layout.EtcdData() + ".*restor*"); result != nil || err != nil || len(changed) > 0 {
		t.Errorf("a user who declines once the CronJob is named: %v, %v\n%s", err, changed, &talk)
	}
}

// Nothing runs after an abandoned restore, and starting the services would be wrong.
func TestStatusAfterAnAbandonedRestore(t *testing.T) {
	m := newOnlyMaster(t)
	m.backedUp()
	must.Do(t, checkpoint.Begin(m.layout, "a", "prod-1"))
	out, talk, _ := hactl(t, "", "status", "--root", m.layout.Root)
	_, hint, _ := strings.Cut(out, "try: ")
	hint, _, _ = strings.Cut(hint, "try: ")
	if !strings.Contains(out, "the restore of prod-1") || !strings.Contains(hint, "to continue") || !strings.Contains(hint, "--undo") {
		t.Errorf("%s%s", out, talk)
	}
}
