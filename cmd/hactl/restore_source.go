package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/snapshot"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

// restoreSource is what a restore reads: a backup, or an etcd snapshot with the keys from a
// folder.
type restoreSource struct {
	name     string // as the user typed it
	id       string // the same on every machine that restores the same source
	manifest backup.Manifest
	files    map[string][]byte // a master's, by their paths relative to the root
	secrets  rendezvous.Secrets
	trial    bool                          // prepare only checks that the source is whole and fits
	untested bool                          // no test restore precedes the real one
	database func() (io.ReadCloser, error) // opens the snapshot, to be read once
	plain    func(io.Reader) io.Reader     // makes the snapshot a database
	close    func()
}

// openSource opens what arg names, and reads everything but etcd's data.
func openSource(ctx context.Context, c *cli.Context, e *env, arg string) (*restoreSource, error) {
	file, peeked, err := openSnapshot(ctx, e, layoutOf(c), arg)
	if err != nil {
		return nil, badBackup(arg, err)
	}
	var src *restoreSource
	if file != nil {
		if src, err = snapshotSource(arg, file, c.String("pki"), c.String(encryptionFlag), layoutOf(c)); err != nil {
			_ = file.Close()
		}
	} else if src, err = backupSourceOf(ctx, c, e, arg, peeked); err != nil && peeked != nil {
		_ = peeked.Close()
	}
	if err != nil {
		return nil, err
	}
	src.untested = c.Bool(skipTestName)
	return src, nil
}

// openSnapshot opens arg if it is an etcd snapshot. A pipe can only be read once, so if it has something
// else, that is returned as the second result.
func openSnapshot(ctx context.Context, e *env, l layout.Layout, arg string) (*snapshot.File, io.ReadCloser, error) {
	dir := l.State() // beside etcd's data, rather than in a small /tmp
	if unix.Access(dir, unix.W_OK) != nil {
		dir = cmp.Or(os.Getenv("TMPDIR"), "/var/tmp")
	}
	if db := snapshot.InDirectory(arg); arg != "" && db != "" {
		warn(e, "only "+db+" is restored: it may lack the last writes, which are in the member's log")
		arg = db
	}
	from := io.NopCloser(e.stdin)
	switch fi, err := os.Stat(arg); {
	case arg == "-":
	case err != nil || fi.IsDir() || fi.Mode().IsRegular() && !isSnapshotFile(arg):
		return nil, nil, nil //nolint:nilerr // the reader of backups will say what is wrong
	case fi.Mode().IsRegular():
		file, err := snapshot.Open(ctx, arg, dir)
		return file, nil, err
	default:
		if from, err = os.Open(arg); err != nil {
			return nil, nil, err
		}
	}
	r := bufio.NewReader(from)
	if head, _ := r.Peek(snapshot.HeadSize); !snapshot.Recognize(head) { // the next read fails in the same way
		return nil, struct {
			io.Reader
			io.Closer
		}{r, from}, nil
	}
	defer from.Close()
	file, err := snapshot.Read(ctx, r, dir)
	return file, nil, err
}

// backupSourceOf opens the backup that arg names. src is its content, if that is open already.
func backupSourceOf(ctx context.Context, c *cli.Context, e *env, arg string, src io.ReadCloser) (*restoreSource, error) {
	if c.IsSet("pki") || c.IsSet(encryptionFlag) {
		if _, err := os.Stat(arg); err != nil && arg != "" && arg != "-" && !strings.HasSuffix(arg, ".age") {
			return nil, exitcode.Errorf(exitcode.Usage, "open the etcd snapshot: %w", err).WithHint("pass a file or a member's data directory; download it first, or pipe it into hactl restore -")
		}
		return nil, exitcode.Errorf(exitcode.Usage, "this is not an etcd snapshot, or its beginning is damaged; and a backup contains its own keys").WithHint("--pki goes with an etcd snapshot: hactl restore --pki FOLDER snapshot.db")
	}
	key := c.String("identity")
	if key == "" {
		key = filepath.Join(layoutOf(c).PKI(), pki.RecoveryKeyFile)
	}
	ids, err := backup.ReadIdentities(key)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("--identity FILE, as hactl backup key printed it")
	}
	name := arg
	if src == nil {
		if name, src, err = openBackup(ctx, c, e, arg); err != nil {
			return nil, err
		}
	}
	r, err := backup.NewReader(src, ids...)
	if err != nil {
		_ = src.Close()
		return nil, badBackup(name, err)
	}
	return &restoreSource{
		name: name, id: strings.TrimSuffix(r.Manifest.Name(), ".tar.zst.age"), manifest: r.Manifest, files: r.Files, secrets: master.SecretsIn(r.Files),
		database: func() (io.ReadCloser, error) { return piped(r.Snapshot), nil },
		plain:    etcdrestore.StripHashUnchecked,
		close:    func() { r.Close(); _ = src.Close() },
	}, nil
}

// piped returns a reader of what write writes. Closing it makes write fail, and waits until write
// has returned.
func piped(write func(io.Writer) error) io.ReadCloser {
	from, to := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		buffered := bufio.NewWriterSize(to, etcdrestore.ReadSize)
		err := write(buffered)
		if err == nil {
			err = buffered.Flush()
		}
		_ = to.CloseWithError(err)
	}()
	return &pipe{from, done}
}

type pipe struct {
	*io.PipeReader
	done chan struct{}
}

func (p *pipe) Close() error {
	err := p.PipeReader.Close()
	<-p.done
	return err
}

// isSnapshotFile reports whether arg is a regular file that looks like an etcd snapshot.
func isSnapshotFile(arg string) bool {
	if fi, err := os.Stat(arg); err != nil || !fi.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(arg)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := bufio.NewReader(f).Peek(snapshot.HeadSize) // a short file has less
	return snapshot.Recognize(head)
}

// encryptionFlag names the file with the key that encrypts Secrets.
const encryptionFlag = "encryption-config"

// snapshotSource is a snapshot that etcdctl, etcdutl or hactl etcd snapshot save made. The
// cluster's keys come from folder, in kubeadm's layout, or from this machine, and the one for
// Secrets from encryption, if that is not empty.
func snapshotSource(name string, file *snapshot.File, folder, encryption string, l layout.Layout) (*restoreSource, error) {
	id, err := file.ID()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if folder == "" {
		folder = l.PKI()
	}
	secrets, err := master.SecretsFromFolder(folder, encryption)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "an etcd snapshot contains no keys, and %s does not have all of its cluster's: %w", folder, err).
			WithHint("--pki FOLDER with the cluster's /etc/kubernetes/pki")
	}
	return &restoreSource{
		name: name, id: id, files: map[string][]byte{}, secrets: secrets,
		manifest: backup.Manifest{Made: file.Made.UTC().Truncate(time.Second), Size: file.Size},
		database: func() (io.ReadCloser, error) {
			return piped(func(w io.Writer) error { _, err := io.Copy(w, file.Reader()); return err }), nil
		},
		plain: etcdrestore.StripHash,
		close: func() { _ = file.Close() },
	}, nil
}

// prepare copies the source's data to this machine, ready to be used.
func (s *restoreSource) prepare(ctx context.Context, cfg etcdconf.Config) (*etcdrestore.Prepared, error) {
	from, err := s.database()
	if err != nil {
		return nil, err
	}
	defer from.Close()
	defer context.AfterFunc(ctx, func() { _ = from.Close() })()
	src := etcdrestore.Source{Database: s.plain(from), Size: s.manifest.Size, Cause: etcddata.Restoring, From: s.id, Trial: s.trial}
	src.Unlabelled = master.CAElsewhereIn(s.secrets)
	if s.manifest.EtcdID != "" {
		src.Ancestors = []string{s.manifest.EtcdID}
	}
	p, err := etcdrestore.Prepare(cfg, src)
	if ctx.Err() != nil {
		return nil, errors.Join(context.Cause(ctx), p.Discard())
	}
	if err != nil {
		return nil, badBackup(s.name, err)
	}
	return p, nil
}

// about says what is restored, and so what is lost.
func (s *restoreSource) about(cluster string) string {
	if s.manifest.Made.IsZero() {
		return cluster + " from a snapshot of unknown age: everything written later is lost"
	}
	ago := time.Since(s.manifest.Made).Round(time.Second)
	if ago > time.Hour {
		ago = ago.Round(time.Minute)
	}
	if s.manifest.Revision == 0 {
		return fmt.Sprintf("%s from a snapshot of %s (%v ago): everything written later is lost", cluster, s.manifest.Made.Format(time.RFC3339), ago)
	}
	return fmt.Sprintf("%s as of %s (%v ago), revision %d: everything written later is lost", cluster, s.manifest.Made.Format(time.RFC3339), ago, s.manifest.Revision)
}

// there reports whether a file exists.
func there(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
