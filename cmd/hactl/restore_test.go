package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/urfave/cli/v2"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/crypto/nacl/secretbox"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

// onlyMaster is a cluster's only master, with its real keys and etcd member.
type onlyMaster struct {
	*testing.T
	cluster *config.Cluster
	layout  layout.Layout
}

func newOnlyMaster(t *testing.T) onlyMaster {
	t.Helper()
	cluster := clusterOf(etcdtest.Address(t))
	m := onlyMaster{t, cluster, rootWith(t, cluster)}
	must.Get(master.EnsureSecrets(m.layout, m.cluster))(t)
	cfg := m.member()
	must.Do(t, etcddata.WriteIntent(cfg.StateDir, cfg.DataDir, etcddata.NewIntent("prod", "m1", []etcddata.Peer{{Name: "m1", URL: cfg.PeerURL}})))
	return m
}

func (m onlyMaster) member() etcdconf.Config {
	m.Helper()
	cfg := must.Get(etcdconf.FromConfig(m.cluster, m.layout, "m1"))(m.T)
	cfg.NoFsync = true
	return cfg
}

// client returns one of the member, with this certificate.
func (m onlyMaster) client(cert, key string) *clientv3.Client {
	m.Helper()
	tlsConfig := must.Get(pki.ClientTLS(pki.Files{Cert: cert, Key: key, CA: etcdconf.ClientFiles(m.layout).CA}))(m)
	return must.Get(clientv3.New(clientv3.Config{Endpoints: m.cluster.EtcdClientURLs(), TLS: tlsConfig, Logger: zap.NewNop()}))(m)
}

// succeeds runs a command on the master, and ends the test if it fails.
func (m onlyMaster) succeeds(args ...string) (stdout, stderr string) {
	m.Helper()
	stdout, stderr, err := hactl(m.T, "", append(args, "--root", m.layout.Root)...)
	if err != nil {
		m.Fatal(stderr)
	}
	return stdout, stderr
}

func (m onlyMaster) writeDropIn(text string) {
	must.WriteFile(m, filepath.Join(m.layout.ConfigDropIns(), "test.yaml"), text)
}

// wantKey runs the member, and expects the key in its data.
func (m onlyMaster) wantKey(key, when string) {
	m.Helper()
	m.run(func(cl *clientv3.Client) {
		if got, err := cl.Get(m.Context(), key); err != nil || len(got.Kvs) != 1 {
			m.Errorf("%s: %v, %v", when, got, err)
		}
	})
}

// run runs the member while do uses it.
func (m onlyMaster) run(do func(*clientv3.Client)) {
	m.Helper()
	host := must.Get(master.New(m.cluster, "m1", m.layout, master.Binaries{}))(m.T)
	must.Do(m.T, host.WriteFiles())
	member, err := etcdcluster.New(m.member())
	must.Do(m.T, err)
	ctx, stop := context.WithCancel(m.Context())
	ended := make(chan error, 1)
	go func() { ended <- member.Run(ctx) }()
	files := etcdconf.ClientFiles(m.layout)
	client := m.client(files.Cert, files.Key)
	defer func() {
		_ = client.Close()
		stop()
		if err := <-ended; err != nil {
			m.Error(err)
		}
	}()
	testwait.For(m, "the member to start", 2*time.Minute, func() error {
		select {
		case err := <-ended:
			ended <- err
			m.Fatalf("the member ended: %v", err)
		default:
		}
		if member.Server() == nil {
			return errors.New("it has no server")
		}
		return nil
	})
	etcdtest.Elect(member.Server())
	client.ActiveConnection().ResetConnectBackoff()
	testwait.For(m, "the member to serve", 2*time.Minute, func() error {
		_, err := client.Get(ctx, "x")
		return err
	})
	do(client)
}

// With only the backup and its key, an empty machine gets the cluster's data and keys. A machine
// of another cluster, or one whose cluster still has a running member, is not changed.
func TestRestoreOnAnEmptyMachine(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	old := newOnlyMaster(t)
	file, key, plain := filepath.Join(t.TempDir(), "prod.age"), filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "snapshot.db")
	old.run(func(cl *clientv3.Client) {
		must.Get(cl.Put(t.Context(), "/x/kept", "before"))(t)
		old.writeSecret()
		old.succeeds("backup", "save", file, "--name", "m1")
		old.succeeds("etcd", "snapshot", "save", plain)
		text, _ := old.succeeds("backup", "key")
		must.WriteFile(t, key, text)
	})
	restore := func(root string, more ...string) outcome {
		return try(t, "", append([]string{"restore", file, "--identity", key, "--root", root, "--name", "m1"}, more...)...)
	}
	dir := t.TempDir() // like hactl dev
	empty := onlyMaster{t, old.cluster, layout.Layout{Root: filepath.Join(dir, "m1")}}
	must.Do(t, errors.Join(os.Mkdir(empty.layout.Root, 0o755), os.WriteFile(filepath.Join(dir, "dev.json"), []byte(`{"format": 1, "masters": 3}`), 0o644)))
	next := "Next: hactl dev up --dir " + dir + "\n"
	restore(empty.layout.Root, "--dry-run").want("dry run", exitcode.OK, "nothing was changed")
	if _, err := os.Stat(empty.layout.PKI()); err == nil {
		t.Error("the dry run wrote keys")
	}
	restore(empty.layout.Root).want("without a word from anybody", exitcode.Refused)
	restore(empty.layout.Root, "--yes").want("the restore", exitcode.OK, "m1 is restored. "+next)
	empty.run(func(cl *clientv3.Client) {
		got, err := cl.Get(t.Context(), "/x/kept")
		if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "before" || got.Header.Revision < etcdrestore.RevisionBump {
			t.Errorf("restored: %v, %v", got, err)
		}
		if _, err := cl.Put(t.Context(), "/x/later", "after"); err != nil {
			t.Error(err)
		}
		restore(empty.layout.Root, "--yes").want("beside the running member", exitcode.Refused)
	})
	for _, name := range []string{"ca.key", "sa.key", "etcd/ca.key"} {
		if must.ReadFile(t, filepath.Join(old.layout.PKI(), name)) != must.ReadFile(t, filepath.Join(empty.layout.PKI(), name)) {
			t.Errorf("%s is not the cluster's", name)
		}
	}

	try(t, "", "backup", "config", plain, "--root", old.layout.Root).want("the configuration in a snapshot", exitcode.Usage, "contains no configuration")
	old.restoreSnapshot(plain)
	devTakesASnapshotWithoutAKey(t, plain)
	empty.refusesBadBackups(file, key)

	// For the second time, it says so before it asks.
	before := listing(t, empty.layout.EtcdData())
	if o := restore(empty.layout.Root); !strings.Contains(o.talk, "already been restored from this backup") {
		t.Errorf("a second time: %v\n%s", o.err, o.talk)
	}
	if after := listing(t, empty.layout.EtcdData()); after != before {
		t.Errorf("a second time changed\n%s to\n%s", before, after)
	}

	// Restore again, and undo it.
	again := restore(empty.layout.Root, "--yes")
	again.want("again", exitcode.OK)
	aside, err := filepath.Glob(empty.layout.EtcdData() + ".before-restore-*")
	if err != nil || len(aside) != 1 || !strings.Contains(again.talk, "its old data is in "+aside[0]+". "+next) {
		t.Fatalf("put aside: %q, %v\n%s", aside, err, again.talk)
	}
	closed(t, aside[0])
	if o := restore(empty.layout.Root); !strings.Contains(o.talk, aside[0]+": generation 2, restored from ") {
		t.Errorf("where the old data are: %v\n%s", o.err, o.talk)
	}
	restore(empty.layout.Root, "--yes", "--put-back", aside[0]).want("put back", exitcode.OK, "before the restore", next)
	empty.wantKey("/x/later", "after the data were put back")

	must.Do(t, os.RemoveAll(empty.layout.EtcdData()))
	restore(empty.layout.Root, "--yes").want("restored, and then the data were lost", exitcode.OK)

	foreign := newOnlyMaster(t)
	hadKey := must.Get(os.ReadFile(filepath.Join(foreign.layout.PKI(), "ca.key")))(t)
	restore(foreign.layout.Root, "--yes").want("over another cluster", exitcode.Refused, "another cluster's")
	if after, err := os.ReadFile(filepath.Join(foreign.layout.PKI(), "ca.key")); err != nil || string(after) != string(hadKey) {
		t.Errorf("its key has changed: %v", err)
	}
	restore(foreign.layout.Root, "--yes", "--force-foreign").want("by force", exitcode.OK)
	if aside, err := filepath.Glob(foreign.layout.PKI() + ".before-restore-*/ca.key"); err != nil || len(aside) != 1 {
		t.Errorf("its keys were put aside as %v, %v", aside, err)
	} else {
		closed(t, filepath.Dir(aside[0]))
	}
	givenUpAndBack(t, restore)
}

// A backup goes through a pipe to an empty machine. The key of somebody in etcd.backup.recipients
// opens it, without the cluster's own.
func TestRestoreThroughAPipeWithARecipientsKey(t *testing.T) {
	old, key := newOnlyMaster(t), filepath.Join(t.TempDir(), "key")
	recipient := must.Get(age.GenerateX25519Identity())(t)
	must.WriteFile(t, key, recipient.String()+"\n")
	old.writeDropIn(fmt.Sprintf("etcd: {backup: {recipients: [%s]}}\n", recipient.Recipient()))
	var piped string
	old.run(func(cl *clientv3.Client) {
		must.Get(cl.Put(t.Context(), "/x/kept", "before"))(t)
		piped, _ = old.succeeds("backup", "save", "-", "--name", "m1")
	})
	next := onlyMaster{t, old.cluster, layout.Layout{Root: t.TempDir()}}
	restore := []string{"restore", "-", "--root", next.layout.Root, "--name", "m1"}
	if _, talk, err := hactl(t, piped, restore...); err == nil || !strings.Contains(talk, "--identity FILE") {
		t.Errorf("without a key: %v\n%s", err, talk)
	}
	restore = append(restore, "--identity", key)
	try(t, piped, restore...).want("nobody can answer a question through the pipe", exitcode.Refused, "--yes")
	if left := listing(t, next.layout.Root); left != "" {
		t.Errorf("what was refused left\n%s", left)
	}
	next.isToldItsConfiguration(piped, key, recipient.Recipient().String())
	restore = append(restore, "--yes")
	if _, talk, err := hactl(t, piped[:len(piped)/2], restore...); !errors.Is(err, backup.ErrCut) {
		t.Errorf("half of it: %v\n%s", err, talk)
	}
	try(t, piped, restore...).want("the restore", exitcode.OK)
	next.wantKey("/x/kept", "restored")
}

// isToldItsConfiguration expects the backup's configuration, with its drop-in, for a machine that is
// not named in it.
func (m onlyMaster) isToldItsConfiguration(piped, key, recipient string) {
	m.Helper()
	try(m.T, piped, "restore", "-", "--root", m.layout.Root, "--name", "m9", "--identity", key).want("on another machine", exitcode.Usage, "hactl backup config")
	text, talk, err := hactl(m.T, piped, "backup", "config", "-", "--root", m.layout.Root, "--identity", key)
	if err != nil {
		m.Fatal(talk)
	}
	was, err := config.Parse("cluster.yaml", []byte(text))
	if err != nil || was.Name != "prod" || !reflect.DeepEqual(was.Masters, m.cluster.Masters) || !slices.Equal(was.Etcd.Backup.Recipients, []string{recipient}) {
		m.Errorf("%v\n%s", err, text)
	}
}

// writeSecret writes a Secret to etcd, as only an API server may.
func (m onlyMaster) writeSecret() {
	m.Helper()
	text := must.Get(os.ReadFile(kube.EncryptionFile(m.layout)))(m.T)
	_, secret, _ := strings.Cut(strings.TrimRight(string(text), "}\n"), "secret: ")
	key := must.Get(base64.StdEncoding.DecodeString(secret))(m.T)
	value := secretbox.Seal(make([]byte, 24), []byte(`{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s", "namespace": "default"}}`), new([24]byte), (*[32]byte)(key))
	m.putObject("/registry/secrets/default/s", "k8s:enc:secretbox:v1:key1:"+string(value))
}

// putObject writes a key as the API server does.
func (m onlyMaster) putObject(key, value string) {
	m.Helper()
	cert := filepath.Join(m.layout.PKI(), "apiserver-etcd-client")
	client := m.client(cert+".crt", cert+".key")
	defer client.Close()
	must.Get(client.Put(m.Context(), key, value))(m.T)
}

// closed checks that sandboxed services, which also run as root, cannot read the old data and
// keys.
func closed(t *testing.T, dir string) {
	t.Helper()
	if fi, err := os.Stat(dir); err != nil || os.Geteuid() == 0 && fi.Mode().Perm() != 0 {
		t.Errorf("%s: %v, %v", dir, fi, err)
	}
}

// givenUpAndBack restores over a cluster with another name, then puts back its keys,
// configuration and data.
func givenUpAndBack(t *testing.T, restore func(string, ...string) outcome) {
	t.Helper()
	other := newOnlyMaster(t)
	root, file, key := other.layout.Root, other.layout.ConfigFile(), filepath.Join(other.layout.PKI(), "ca.key")
	read := func() string { return must.ReadFile(t, file) + must.ReadFile(t, key) }
	must.WriteFile(t, file, strings.Replace(must.ReadFile(t, file), "name: prod", "name: other", 1))
	before := read()
	restore(root, "--yes").want("over a cluster of another name", exitcode.Refused, "--force-foreign")
	restore(root, "--yes", "--force-foreign").want("by force", exitcode.OK)
	if now, err := config.Load(other.layout); err != nil || now.Name != "prod" {
		t.Errorf("it is %+v, %v", now, err)
	}
	for _, place := range []string{other.layout.PKI(), file} {
		aside, err := filepath.Glob(place + ".before-restore-" + "*")
		if err != nil || len(aside) != 1 {
			t.Fatalf("put aside: %q, %v", aside, err)
		}
		restore(root, "--yes", "--put-back", aside[0]).want("put back "+aside[0], exitcode.OK)
	}
	if after := read(); after != before {
		t.Errorf("put back:\n%s\nwant\n%s", after, before)
	}
}

// devTakesASnapshotWithoutAKey expects `hactl dev up` to ask for the cluster's keys, not for a
// key that opens the snapshot, which is not encrypted.
func devTakesASnapshotWithoutAKey(t *testing.T, file string) {
	t.Helper()
	flags := flag.NewFlagSet("up", flag.ContinueOnError)
	for _, f := range append(devRestoreFlags(), rootFlag()) {
		must.Do(t, f.Apply(flags))
	}
	must.Do(t, flags.Parse([]string{"--restore", file, "--root", t.TempDir()}))
	if _, _, err := devRestore(cli.NewContext(cli.NewApp(), flags, nil), &env{getenv: os.Getenv}); err == nil || !strings.Contains(err.Error(), "contains no keys") {
		t.Errorf("dev up --restore with a snapshot: %v", err)
	}
}

// restoreSnapshot restores a snapshot into an empty directory without any of hactl's own keys, as
// for a former kubeadm cluster.
func (m onlyMaster) restoreSnapshot(file string) {
	m.Helper()
	keys := m.TempDir()
	must.Do(m.T, os.CopyFS(keys, os.DirFS(m.layout.PKI())))
	must.Do(m.T, os.RemoveAll(filepath.Join(keys, "hactl")))
	next := onlyMaster{m.T, m.cluster, layout.Layout{Root: m.TempDir()}}
	argv := []string{"restore", file, "--root", next.layout.Root, "--name", "m1", "--yes", "--config", m.layout.ConfigFile()}
	try(m.T, "", argv...).want("a snapshot without keys", exitcode.Usage, "--pki DIR")
	other := filepath.Join(m.TempDir(), "encryption.yaml")
	must.WriteFile(m, other, string(must.Get(kube.NewEncryption())(m))) // its key has the same name
	argv = append(argv, "--pki", keys)
	for _, without := range [][]string{argv, append(slices.Clone(argv), "--encryption-config", other)} {
		try(m.T, "", without...).want("a snapshot whose Secrets nobody could read", exitcode.Refused, "secretbox:v1:key1")
	}
	for left := range strings.Lines(listing(m.T, next.layout.Root)) {
		if !strings.Contains(left, ".lock ") {
			m.Errorf("it left %s", left)
		}
	}
	var packed bytes.Buffer // as in: ssh old 'gzip < snapshot.db' | hactl restore -
	plain, err := os.ReadFile(file)
	z := gzip.NewWriter(&packed)
	if _, werr := z.Write(plain); errors.Join(err, werr, z.Close()) != nil {
		m.Fatal(err, werr)
	}
	argv[1] = "-"
	try(m.T, packed.String(), append(argv, "--encryption-config", kube.EncryptionFile(m.layout))...).want("a snapshot", exitcode.OK)
	next.wantKey("/x/kept", "from a snapshot")
}

// refusesBadBackups expects an error for each bad backup or key, and no change to this master's
// files.
func (m onlyMaster) refusesBadBackups(file, key string) {
	m.Helper()
	whole := must.Get(os.ReadFile(file))(m.T)
	flipped := bytes.Clone(whole)
	flipped[len(flipped)-100] ^= 1
	other := filepath.Join(m.TempDir(), "other")
	must.WriteFile(m, other, string(must.Get(backup.NewRecoveryKey("other"))(m)))
	before := listing(m.T, m.layout.Root)
	for name, bad := range map[string]struct {
		content   []byte
		key, want string
	}{
		"zero bytes":     {nil, key, "it has no bytes"},
		"cut off":        {whole[:len(whole)/2], key, "truncated"},
		"a flipped bit":  {flipped, key, "damaged"},
		"another key":    {whole, other, "made for another key"},
		"something else": {[]byte(strings.Repeat("text ", 1000)), key, "not a backup"},
		"a cut snapshot": {append(make([]byte, 16), append([]byte{0xed, 0xda, 0x0c, 0xed}, make([]byte, 3000)...)...), key, "cut off"},
		"no such key":    {whole, "/nowhere/recovery.key", "/nowhere/recovery.key"},
	} {
		path := filepath.Join(m.TempDir(), "bad")
		m.write(path, bad.content)
		if _, talk, err := hactl(m.T, "", "restore", path, "--yes", "--identity", bad.key, "--root", m.layout.Root, "--name", "m1"); err == nil || !strings.Contains(talk, bad.want) {
			m.Errorf("%s: %v, want %q in\n%s", name, err, bad.want, talk)
		}
		if after := listing(m.T, m.layout.Root); after != before {
			m.Errorf("%s: the files have changed from\n%s\nto\n%s", name, before, after)
		}
	}
}

// listing returns every file below dir with its size and time, except the events, because every
// attempt is recorded there.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.Walk(dir, func(path string, fi os.FileInfo, err error) error {
		if err == nil && fi.Mode().IsRegular() && fi.Name() != "events.jsonl" {
			fmt.Fprintln(&b, path, fi.Size(), fi.ModTime().UnixNano())
		}
		return err
	})
	must.Do(t, err)
	return b.String()
}
