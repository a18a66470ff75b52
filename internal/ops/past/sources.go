package past

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/testrestore"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Config says where to look.
type Config struct {
	Layout layout.Layout
	// From is a destination, or one backup as for backups.Finder.Open; empty: this master's destinations, and
	// its running etcd.
	From     string
	Identity string    // the key file; empty: this master's recovery key
	Scratch  string    // the directory for temporary files
	Stdin    io.Reader // the backup called "-"
	Progress io.Writer // also gets warnings
	// AllBackups makes BeforeDeletion read every source, also for a name that seems to be mistyped.
	AllBackups bool
}

// Archive is what is known of a cluster's past. Close it after use. Its Objects can be read until then, or
// until it is asked the next question.
type Archive struct {
	cfg      Config
	sources  []source // the oldest first
	values   *scratch
	unlisted error        // why destinations could not be listed
	types    stored.Types // nil: the question needs none

	keys  []*testrestore.Decrypter // the last one is that of the source that is being read
	keyed map[string]bool          // the names of the sources whose keys were asked for
}

// source is a full backup, or the running etcd.
type source struct {
	name     string
	made     time.Time
	revision int64
	open     func(context.Context) (*content, error)
}

// The name and the revision of the source that is the running etcd.
const liveName, running = "the running etcd", math.MaxInt64

// content is an open source.
type content struct {
	manifest backup.Manifest
	files    map[string][]byte
	snapshot func(io.Writer) error
	chains   []func(end int64) (changes, error) // one for each destination
	close    func()
}

// changes are those that follow a full backup, as in a chain.Chain.
type changes interface {
	End() int64
	Read(ctx context.Context, to int64, each func(chain.Revision) error) error
}

// Open lists the backups. It reads none yet.
func Open(ctx context.Context, cfg Config) (*Archive, error) {
	a := &Archive{cfg: cfg, keyed: map[string]bool{}}
	cluster, err := config.Load(cfg.Layout)
	switch {
	case errors.Is(err, fs.ErrNotExist) && cfg.From == "":
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is not a master: %s does not exist", cfg.Layout.ConfigFile()).
			WithHint("--context NAME, or name a backup: --from FILE --identity KEY")
	case errors.Is(err, fs.ErrNotExist):
		cluster = config.Default()
	case err != nil:
		return nil, err
	}
	_, named := backup.ParseName(filepath.Base(cfg.From), 0)
	if oneBackup := named || !strings.Contains(cfg.From, "://"); cfg.From != "" && oneBackup {
		a.sources = []source{{name: cfg.From, open: a.opener([]string{cfg.From}, nil)}}
	} else if err := a.list(ctx, cluster); err != nil {
		return nil, err
	}
	if cfg.From == "" {
		a.sources = append(a.sources, source{liveName, time.Now(), running, func(ctx context.Context) (*content, error) { return a.openEtcd(ctx, cluster) }})
	}
	a.values, err = newScratch(cfg.Scratch)
	return a, err
}

// Close removes the temporary file.
func (a *Archive) Close() { a.values.close() }

func (a *Archive) say(format string, args ...any) { steps.Say(a.cfg.Progress, format, args...) }

// list adds the cluster's complete backups to the sources.
func (a *Archive) list(ctx context.Context, cluster *config.Cluster) error {
	listing, err := backups.Finder{Layout: a.cfg.Layout}.List(ctx, a.cfg.From)
	givenFails := err != nil && a.cfg.From != ""
	if listing == nil || givenFails {
		return err
	}
	a.unlisted = err
	if err != nil {
		a.say("warning: %v", err)
	}
	var all []backup.Entry
	copies := map[string][]string{}
	for _, b := range listing.Backups {
		foreign := a.cfg.From == "" && b.Cluster != cluster.Name
		if !b.Whole || foreign {
			continue
		}
		if copies[b.Name] == nil {
			all = append(all, b.Entry)
		}
		copies[b.Name] = append(copies[b.Name], strings.TrimSuffix(b.Destination, "/")+"/"+b.Name)
	}
	ids, err := a.ownIDs(ctx, all)
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(x, y backup.Entry) int {
		return cmp.Or(cmp.Compare(x.Revision, y.Revision), x.Made.Compare(y.Made))
	})
	for _, e := range all {
		if slices.Contains(ids, e.ID) {
			a.sources = append(a.sources, source{e.Name, e.Made, e.Revision, a.opener(copies[e.Name], listing.Targets)})
		}
	}
	return nil
}

// ownIDs returns the IDs of the cluster's backups, also those from before a restore: other clusters may use the same
// destinations. Without etcd, it is that of the newest backup.
func (a *Archive) ownIDs(ctx context.Context, all []backup.Entry) ([]string, error) {
	if a.cfg.From != "" {
		newest, err := backup.Choose(all)
		return []string{newest.ID}, backups.Explain(a.cfg.From, err)
	}
	if len(all) == 0 {
		return nil, nil
	}
	if owner, err := a.owner(ctx); err == nil {
		return append(owner.Earlier, owner.ID), nil
	}
	newest, err := backup.Choose(all)
	return []string{newest.ID}, err
}

func (a *Archive) owner(ctx context.Context) (backup.Owner, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c, err := backups.Open(backups.Config{Layout: a.cfg.Layout})
	if err != nil {
		return backup.Owner{}, err
	}
	defer c.Close()
	return c.Owner(ctx)
}

// opener returns a function that opens the first readable copy of a backup. Its chain may be in any of the targets.
func (a *Archive) opener(copies []string, targets []backup.Target) func(context.Context) (*content, error) {
	return func(ctx context.Context) (*content, error) {
		ids, err := backup.ReadIdentities(cmp.Or(a.cfg.Identity, job.RecoveryKeyFile(a.cfg.Layout)))
		if err != nil {
			return nil, err
		}
		var errs []error
		for _, location := range copies {
			_, file, err := backups.Finder{Layout: a.cfg.Layout, Stdin: a.cfg.Stdin}.Open(ctx, location)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			r, err := backup.OpenReader(file, ids...)
			if err != nil {
				errs = append(errs, backups.Explain(location, err))
				continue
			}
			c := &content{manifest: r.Manifest, files: r.Files, close: r.Close}
			c.snapshot = func(w io.Writer) error { return backups.Explain(location, r.Snapshot(w)) }
			for _, t := range targets {
				c.chains = append(c.chains, func(end int64) (changes, error) { return chain.OpenUntil(ctx, t, r.Manifest, r.Files, ids, end) })
			}
			return c, nil
		}
		return nil, errors.Join(errs...)
	}
}

func (a *Archive) openEtcd(ctx context.Context, cluster *config.Cluster) (*content, error) {
	l := a.cfg.Layout
	files, err := master.BackupFiles(l, cluster)
	if err != nil {
		return nil, err
	}
	conf, err := master.EtcdTLS(l)
	if err != nil {
		return nil, err
	}
	admin := etcdadmin.New(etcdadmin.Config{Endpoints: cluster.EtcdClientURLs(), TLS: conf, StateDir: l.State()})
	snapshot := func(w io.Writer) error {
		member, _, err := admin.SnapshotSource(ctx)
		if err == nil {
			_, err = admin.Stream(ctx, member, func(int64) (io.Writer, error) { return w, nil })
		}
		return etcdadmin.Explain(err)
	}
	m := backup.Manifest{Made: time.Now(), Revision: running, Versions: backup.Versions{Kubernetes: cluster.Kubernetes.Version}}
	return &content{manifest: m, files: files, snapshot: snapshot, close: func() {}}, nil
}
