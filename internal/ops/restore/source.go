package restore

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/snapshot"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/testrestore"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
)

// From names a backup or an etcd snapshot, and the keys that go with it.
type From struct {
	// Backup is a file, "-", a URL, a member's data directory, or the name of a backup in a configured
	// destination; empty: the newest backup there.
	Backup string
	Stdin  io.Reader
	// To is a moment, as the user has typed it, up to which the changes after the backup are applied; empty: none.
	To    string
	fixed string // replaces To if an interrupted restore continues
	// Identity is the key file that opens a backup; empty: this master's recovery key.
	Identity string
	// PKI has the cluster's keys for a snapshot, in kubeadm's layout; empty: this master's.
	PKI string
	// EncryptionConfig has the key of a snapshot's Secrets; empty: encryption.yaml in or beside PKI.
	EncryptionConfig string

	SkipTest bool   // no test restore precedes the real one
	KubeDir  string // has a kube-apiserver for the test, in case the configured one is not installed
}

// Source is an open backup, or an etcd snapshot with its keys. Its data can be read once.
type Source struct {
	ID       string // the same on every machine that restores the same source
	Manifest backup.Manifest
	Files    map[string][]byte // a master's, by their paths relative to the root
	Secrets  rendezvous.Secrets

	from     From
	name     string // for messages
	progress io.Writer
	trial    bool                      // Prepare only checks that the source is intact and fits
	snapshot func(io.Writer) error     // writes etcd's snapshot
	database func(io.Reader) io.Reader // turns that into a database
	close    func()
	unpacked string              // a temporary directory with the backup's configuration
	identity []byte              // the key file that has opened it
	repeats  testrestore.Repeats // set by Test

	point  *backups.PointInTime // nil: no moment was chosen
	fixed  string               // that moment, in words that always mean the same
	latest bool                 // it is whichever was stored last
}

const archiveSuffix = ".tar.zst.age"

// Open opens a source, and reads everything but etcd's data. Of machine it uses Layout, File, DryRun and
// Progress.
func Open(ctx context.Context, machine converge.Config, from From) (*Source, error) {
	s := &Source{from: from, name: from.Backup, progress: cmp.Or(machine.Progress, io.Discard)}
	if err := s.open(ctx, machine); err != nil {
		return nil, err
	}
	s.addLaterKeys(machine.Layout)
	renewed, err := master.RenewExpiredCAs(machine.Layout, s.Secrets, time.Now())
	if len(renewed) > 0 {
		s.warn("the backup has CAs that have expired. They get new certificates for the same keys: " + strings.Join(renewed, ", "))
	}
	if err != nil {
		s.warn(fmt.Sprintf("in the backup, %v. Before a restore, put a new certificate for the same subject and key into %s on every master",
			err, machine.Layout.PKI()))
	}
	return s, nil
}

func (s *Source) open(ctx context.Context, machine converge.Config) error {
	if s.from.To != "" {
		return s.readBackup(ctx, machine, nil)
	}
	file, peeked, err := s.openSnapshot(ctx, machine)
	if err != nil {
		return backups.Explain(s.name, err)
	}
	if file != nil {
		if err = s.readSnapshot(file, machine.Layout); err != nil {
			_ = file.Close()
		}
	} else if err = s.readBackup(ctx, machine, peeked); err != nil && peeked != nil {
		_ = peeked.Close()
	}
	return err
}

// Close releases the source and its temporary files.
func (s *Source) Close() {
	s.close()
	_ = os.RemoveAll(s.unpacked)
}

func (s *Source) warn(warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(s.progress, "warning: "+plain.Text(w))
	}
}

// IsSnapshot reports whether path is a regular file that looks like an etcd snapshot.
func IsSnapshot(path string) bool {
	if fi, err := os.Stat(path); err != nil || !fi.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := bufio.NewReader(f).Peek(snapshot.HeadSize) // a short file has less
	return snapshot.Recognize(head)
}

// openSnapshot opens the source if it is an etcd snapshot. A pipe can only be read once, so if it has
// something else, that is returned as the second result.
func (s *Source) openSnapshot(ctx context.Context, machine converge.Config) (*snapshot.File, io.ReadCloser, error) {
	room := backup.RestoreRoom
	if machine.DryRun {
		room = backup.WorkRoom
	}
	dir := machine.Layout.State() // beside etcd's data, rather than in a small /tmp
	if unix.Access(dir, unix.W_OK) != nil {
		dir = cmp.Or(os.Getenv("TMPDIR"), "/var/tmp")
	}
	arg := s.from.Backup
	if db := snapshot.InDirectory(arg); arg != "" && db != "" {
		s.warn("only " + db + " is restored: it may lack the last writes, which are in the member's log")
		arg = db
	}
	from := io.NopCloser(s.from.Stdin)
	switch fi, err := os.Stat(arg); {
	case arg == "-":
	case err != nil || fi.IsDir(), fi.Mode().IsRegular() && !IsSnapshot(arg):
		return nil, nil, nil //nolint:nilerr // the reader of backups will say what is wrong
	case fi.Mode().IsRegular():
		file, err := snapshot.Open(ctx, arg, dir, room)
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
	file, err := snapshot.Read(ctx, r, dir, room)
	return file, nil, err
}

// readSnapshot reads a snapshot that etcdctl, etcdutl or hactl etcd snapshot save made, and its keys.
func (s *Source) readSnapshot(file *snapshot.File, l layout.Layout) (err error) {
	if s.ID, err = file.ID(); err != nil {
		return fmt.Errorf("read %s: %w", s.name, err)
	}
	dir := cmp.Or(s.from.PKI, l.PKI())
	if s.Secrets, err = master.SecretsFromDir(dir, s.from.EncryptionConfig); err != nil {
		return exitcode.Errorf(exitcode.Usage, "an etcd snapshot contains no keys, and %s does not have all of its cluster's: %w", dir, err).
			WithHint("--pki DIR with the cluster's /etc/kubernetes/pki")
	}
	s.Files, s.Manifest = map[string][]byte{}, backup.Manifest{Made: file.Made.UTC().Truncate(time.Second), Size: file.Size}
	s.snapshot = func(w io.Writer) error { _, err := io.Copy(w, file.Reader()); return err }
	s.database, s.close = etcdrestore.StripHash, func() { _ = file.Close() }
	return nil
}

// readBackup reads the beginning of a backup. content is nil unless the backup is open already.
func (s *Source) readBackup(ctx context.Context, machine converge.Config, content io.ReadCloser) error {
	arg := s.from.Backup
	if s.from.PKI != "" || s.from.EncryptionConfig != "" {
		if _, err := os.Stat(arg); err != nil && arg != "" && arg != "-" && !strings.HasSuffix(arg, ".age") {
			return exitcode.Errorf(exitcode.Usage, "open the etcd snapshot: %w", err).
				WithHint("pass a file or a member's data directory; download it first, or pipe it into hactl restore -")
		}
		return exitcode.Errorf(exitcode.Usage, "this is not an etcd snapshot, or its beginning is damaged; and a backup contains its own keys").
			WithHint("--pki goes with an etcd snapshot: hactl restore --pki DIR snapshot.db")
	}
	text, ids, err := backup.ReadKeyFile(cmp.Or(s.from.Identity, job.RecoveryKeyFile(machine.Layout)))
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("--identity FILE, as hactl backup key printed it")
	}
	s.identity = text
	finder := backups.Finder{Layout: machine.Layout, ConfigFile: machine.File, Stdin: s.from.Stdin}
	if s.from.To != "" {
		return s.readPoint(ctx, finder, ids)
	}
	if content == nil {
		if s.name, content, err = finder.Open(ctx, arg); err != nil {
			return err
		}
	}
	r, err := backup.OpenReader(content, ids...)
	if err != nil {
		return backups.Explain(s.name, err)
	}
	s.ID, s.Manifest, s.Files, s.Secrets = strings.TrimSuffix(r.Manifest.Name(), archiveSuffix), r.Manifest, r.Files, master.SecretsIn(r.Files)
	s.snapshot, s.database, s.close = r.Snapshot, etcdrestore.StripHashUnchecked, r.Close
	return nil
}

// Config returns the configuration with which the backup was made; for a snapshot, the defaults.
func (s *Source) Config() (*config.Cluster, error) {
	if len(s.Files) == 0 {
		return config.Default(), nil
	}
	file, err := s.unpackConfig()
	if err != nil {
		return nil, err
	}
	return local.LoadConfig(file, layout.Layout{Root: s.unpacked}) // without this machine's drop-ins
}

// unpackConfig writes the backup's configuration and drop-ins to a temporary directory, and returns
// the path of the former.
func (s *Source) unpackConfig() (file string, err error) {
	var zero layout.Layout
	main, more := strings.TrimPrefix(zero.ConfigFile(), "/"), strings.TrimPrefix(zero.ConfigDropIns(), "/")+"/"
	if len(s.Files[main]) == 0 {
		return "", exitcode.Errorf(exitcode.Usage, "neither this machine nor the backup has a cluster.yaml").WithHint("--config FILE")
	}
	if s.unpacked == "" {
		if s.unpacked, err = os.MkdirTemp("", "hactl-restore-"); err != nil {
			return "", err
		}
	}
	file = filepath.Join(s.unpacked, "cluster.yaml")
	for name, text := range s.Files {
		if "/"+name == zero.AdoptionDropIn() { // it keeps new masters out, and nothing would remove it on this machine
			continue
		}
		to := file
		if dropIn, is := strings.CutPrefix(name, more); is {
			to = filepath.Join(file+".d", filepath.Base(dropIn))
		} else if name != main {
			continue
		}
		if err := atomicfile.MkdirWrite(to, text, 0o644, 0o755); err != nil {
			return "", err
		}
	}
	return file, nil
}

// about says what is restored, and so what is lost.
func (s *Source) about(cluster string) string {
	if p := s.point; p != nil {
		return fmt.Sprintf("%s as of %s (%v ago): everything written later is lost", cluster, p.Reached, time.Since(p.Time).Round(time.Second))
	}
	m := s.Manifest
	if m.Made.IsZero() {
		return cluster + " from a snapshot of unknown age: everything written later is lost"
	}
	ago := time.Since(m.Made).Round(time.Second)
	if ago > time.Hour {
		ago = ago.Round(time.Minute)
	}
	if m.Revision == 0 {
		return fmt.Sprintf("%s from a snapshot of %s (%v ago): everything written later is lost", cluster, m.Made.Format(time.RFC3339), ago)
	}
	return fmt.Sprintf("%s as of %s (%v ago), revision %d: everything written later is lost", cluster, m.Made.Format(time.RFC3339), ago, m.Revision)
}
