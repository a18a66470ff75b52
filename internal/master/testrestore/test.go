package testrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

// Config describes the cluster that would run on the data.
type Config struct {
	Cluster *config.Cluster
	Secrets rendezvous.Secrets
	Files   master.FileSource // has the files that Cluster names
	// WrittenBy is the version of Kubernetes that wrote the data; empty: unknown.
	WrittenBy string
	// APIServer is the path of kube-apiserver; empty: there is none, and the Result says so.
	APIServer string
	// Gentle limits the API server to one processor, and its lists other than Secrets to one page.
	Gentle bool
}

// Result is what a successful test has shown.
type Result struct {
	APIServer string   `json:"apiServer,omitempty"` // the version that served the data; empty: none was started
	Secrets   int      `json:"secrets"`             // how many it read
	Warnings  []string `json:"warnings,omitempty"`
}

// String says what the API server did; empty if none was started.
func (r Result) String() string {
	switch {
	case r.APIServer == "":
		return ""
	case r.Secrets == 0:
		return fmt.Sprintf("kube-apiserver %s served the data, which have no Secrets, and read a new one", r.APIServer)
	}
	return fmt.Sprintf("kube-apiserver %s served the data, and read all Secrets (%d)", r.APIServer, r.Secrets)
}

// Test is one test restore: call See with every key, then Try.
type Test struct {
	Result
	Repeats Repeats

	cfg  Config
	keys *keyring
	data *contents
}

// New returns a Test. It refuses an encryption file that is missing or invalid.
func New(cfg Config) (*Test, error) {
	keys, err := keyringOf(cfg)
	if err != nil {
		return nil, err
	}
	return &Test{cfg: cfg, keys: keys, data: newContents(cfg.Cluster)}, nil
}

// keyringOf returns the keys in the encryption file that the cluster's API servers use.
func keyringOf(cfg Config) (*keyring, error) {
	file, own := cfg.Cluster.APIServer.ExtraArgs["encryption-provider-config"]
	text, ok := master.Archived(cfg.Secrets).Read(kube.EncryptionFile(layout.Layout{}))
	switch {
	case own && file == "": // turns encryption off
		text = nil
	case own && filepath.Join("/", file) != kube.EncryptionFile(layout.Layout{}):
		if text, ok = cfg.Files.Read(filepath.Join("/", file)); !ok {
			return nil, missing(master.Reference{Path: file, By: "apiServer.extraArgs.encryption-provider-config"})
		}
	case !ok:
		return nil, errors.New("the encryption key of Secrets is missing")
	}
	keys, err := parseKeyring(text)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%s: %w", cmp.Or(file, "the encryption file"), err).WithHint("%s", keyHint(file))
	}
	return keys, nil
}

// keyHint says how to provide the right key. file is the one in extraArgs; empty: none.
func keyHint(file string) string {
	if file != "" {
		return "put the cluster's own encryption file at " + file + " on every master, or move that file away if the backup has its own"
	}
	return "for an etcd snapshot, --encryption-config FILE: the cluster's /etc/kubernetes/encryption.yaml, " +
		"or what --encryption-provider-config of its API servers names"
}

func missing(r master.Reference) error {
	return exitcode.Errorf(exitcode.Refused, "%s, which %s names, is not in the backup", r.Path, r.By).
		WithHint("while the cluster runs: hactl backup save, on a master that has the file; for a restore: copy it to that path on every master")
}

// See decrypts and inspects one key.
func (t *Test) See(key, value []byte) {
	name, ours := t.data.name(string(key))
	if !ours {
		return
	}
	object, err := t.keys.open(name, key, value)
	t.data.add(name, object, err)
	t.Repeats.add(name, object, time.Now())
}

// Try returns an error, with a hint, unless the cluster would serve member's data. dir is an
// existing private directory, in which it leaves keys. It changes member's data.
func (t *Test) Try(ctx context.Context, member *etcdrestore.TestMember, dir string) error {
	if err := t.data.check(t.cfg); err != nil {
		return err
	}
	t.Warnings = t.data.warnings(t.cfg)
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	l := layout.Layout{Root: filepath.Join(dir, "root")}
	c, err := t.writeFiles(l)
	if err != nil {
		return err
	}
	if t.cfg.APIServer == "" {
		t.Warnings = append(t.Warnings, "no API server was started on the data, because this machine has no kube-apiserver (hactl kube get)")
		return nil
	}
	return t.serve(ctx, member, l, c)
}

// testMaster is the only master of the cluster under test.
const testMaster = "test-restore"

// writeFiles creates the files of a master below l, and returns its configuration.
func (t *Test) writeFiles(l layout.Layout) (*config.Cluster, error) {
	if err := master.WriteSecrets(l, t.cfg.Cluster, t.cfg.Secrets); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(pki.SharedFiles(), func(file string) bool { return pki.HasExternalKey(l.PKI(), file) }) {
		// Nobody is here to sign requests, so temporary CAs issue the certificates.
		if err := mounts.Remove(l.PKI()); err != nil {
			return nil, err
		}
		if _, err := master.EnsureSecrets(l, t.cfg.Cluster); err != nil {
			return nil, err
		}
	}
	c, err := master.Relocate(t.cfg.Cluster, t.cfg.Files, l)
	if err != nil {
		return nil, err
	}
	c.Masters, c.Discovery = []config.Master{{Name: testMaster, Address: loopback}}, nil
	c.Workers, c.MastersAsNodes, c.Supervisor = nil, config.MastersNone, config.SupervisorSystemd
	host, err := master.New(c, testMaster, l, master.Binaries{})
	if err != nil {
		return nil, err
	}
	written := host.WriteFiles() // a flag may name one of these
	for _, r := range master.References(t.cfg.Cluster, t.cfg.Files) {
		if _, err := os.Stat(l.Under(r.Path)); r.Needed && err != nil {
			return nil, missing(r)
		}
	}
	if written != nil {
		return nil, fmt.Errorf("a master cannot be set up with these keys and files: %s", stripRoot(l, written.Error()))
	}
	return c, nil
}
