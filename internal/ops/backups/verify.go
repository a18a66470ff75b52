package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"filippo.io/age"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/testrestore"
)

// VerifyOptions say which backup Verify checks, and how thoroughly.
type VerifyOptions struct {
	Finder
	Backup   string // as for Finder.Open
	Identity string // the key file; empty: this master's recovery key
	// To adds the changes up to that moment, from the same destination as the backup; nil: none.
	To *chain.Moment
	// Restore adds a test restore, from the backup's own files alone.
	Restore bool
	Scratch string   // the directory for the test restore; empty: one beside etcd's data
	KubeDir string   // has a kube-apiserver, in case the configured one is not installed
	Pace    job.Pace // of the test restore
}

// Verified is what `backup verify -o json` prints: a contract, see docs/reference/json.md.
type Verified struct {
	Backup   string          `json:"backup"`
	Manifest backup.Manifest `json:"manifest"`
	Files    int             `json:"files"`
	To       *Reached        `json:"to,omitempty"`
	Restored *TestRestored   `json:"restored,omitempty"`
	Took     float64         `json:"tookSeconds"`
}

// TestRestored is the result of a test restore.
type TestRestored struct {
	job.TestRestoreResult
	testrestore.Result
}

// Verify reads copies of a backup until it finds a good one, and describes that; nil: there is none.
// One good copy is enough to restore from, but the error still reports each bad one.
func Verify(ctx context.Context, o VerifyOptions) (*Verified, error) {
	ids, err := backup.ReadIdentities(cmp.Or(o.Identity, job.RecoveryKeyFile(o.Layout)))
	if err != nil {
		return nil, err
	}
	began := time.Now()
	var copies []backupCopy
	if o.To != nil {
		copies, _, err = o.findBase(ctx, o.Backup, *o.To)
	} else {
		copies, err = o.find(ctx, o.Backup)
	}
	if err != nil {
		return nil, err
	}
	v := verifier{VerifyOptions: o, ids: ids, scratch: job.Scratch{Dir: o.Scratch}}
	if o.Restore {
		cluster, err := o.cluster()
		if err != nil { // a file or a pipe needs no configuration
			cluster = config.Default()
		}
		v.apiServer = testrestore.FindAPIServer(ctx, cluster, o.Layout, o.KubeDir)
	}
	if l := o.Layout; o.Restore && o.Scratch == "" {
		if !exists(l.State()) { // not a master: leave nothing behind. Remove only deletes empty directories.
			defer func() { _ = errors.Join(os.Remove(l.TestRestoreDir()), os.Remove(l.State())) }()
		}
		if v.scratch, err = job.DefaultScratch(l); err != nil {
			return nil, fmt.Errorf("make room for a test restore: %w", err)
		}
	}
	var bad []error
	for _, c := range copies {
		good, err := v.verify(ctx, c)
		if err == nil {
			good.Took = time.Since(began).Seconds()
			return good, errors.Join(bad...)
		}
		bad = append(bad, err)
	}
	return nil, errors.Join(bad...)
}

type verifier struct {
	VerifyOptions
	ids       []age.Identity
	scratch   job.Scratch
	apiServer string // this machine's: a backup does not choose what is run
}

func (v verifier) verify(ctx context.Context, c backupCopy) (*Verified, error) {
	if v.To != nil {
		return v.verifyTo(ctx, c)
	}
	r, err := c.read(ctx, v.ids)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	out := &Verified{Backup: c.name, Manifest: r.Manifest, Files: len(r.Files)}
	if v.Restore {
		out.Restored, err = v.testRestore(ctx, r, nil)
	} else {
		err = r.Snapshot(io.Discard)
	}
	return out, Explain(c.name, err)
}

func (v verifier) verifyTo(ctx context.Context, c backupCopy) (*Verified, error) {
	p, err := openAt(ctx, c, []backup.Target{c.in}, v.ids, *v.To)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	out := &Verified{Backup: c.name, Manifest: p.Manifest, Files: len(p.Files), To: &p.Reached}
	if v.Restore {
		out.Restored, err = v.testRestore(ctx, p.Reader, p.Changes(ctx))
	} else if err = p.Snapshot(io.Discard); err == nil {
		err = p.chain.Read(ctx, p.Revision, func(chain.Revision) error { return nil })
	}
	return out, Explain(c.name, err)
}

func (v verifier) testRestore(ctx context.Context, r *backup.Reader, changes *etcdrestore.Changes) (*TestRestored, error) {
	files := master.Archived(r.Files)
	cluster, err := master.ConfigIn(files, r.Manifest.Versions.Kubernetes)
	if err != nil {
		return nil, err
	}
	test, err := testrestore.New(testrestore.Config{
		Cluster: cluster, Secrets: master.SecretsIn(files), Files: files,
		WrittenBy: r.Manifest.Versions.Kubernetes, APIServer: v.apiServer, Gentle: v.Pace.Gentle,
	})
	if err != nil {
		return nil, err
	}
	read, err := job.TestRestore(ctx, r, changes, v.scratch, v.Pace, test)
	return &TestRestored{read, test.Result}, err
}

// Explain names the backup in an error from reading it, and adds what to do.
func Explain(name string, err error) error {
	if err == nil || errors.As(err, new(*exitcode.Error)) {
		return err
	}
	failed := exitcode.Errorf(exitcode.Failed, "%s: %w", name, err)
	switch {
	case errors.Is(err, backup.ErrKey):
		return failed.WithHint("--identity FILE, with the key of the cluster that made the backup (hactl backup key) or of one of its recipients")
	case errors.Is(err, backup.ErrNewer):
		return failed.WithHint("use a newer hactl")
	case errors.Is(err, backup.ErrCut), errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrNotBackup):
		return failed.WithHint("use another backup: hactl backup ls")
	case errors.Is(err, etcdrestore.ErrChangesMismatch):
		return failed.WithHint("begin with another backup, as DESTINATION/NAME, or restore it without --to: hactl backup ls")
	case errors.Is(err, fs.ErrNotExist):
		return failed.WithHint("hactl backup ls")
	}
	return failed
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
