// Package job makes a cluster's backups, stores them, and removes old ones, both for the command
// and for the agent's schedule.
//
//	a follower ──snapshot──▶ backup.Write ──▶ spool ──▶ every destination at once ──▶ prune ──▶ ledger
//
// The spool is an encrypted file without a name. So a slow destination does not delay etcd, which keeps
// old pages while a snapshot is being read, or the other destinations; and if the program dies, nothing
// is left of it.
package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// Config says which cluster to back up, and how.
type Config struct {
	Cluster *config.Cluster
	Layout  layout.Layout
	Master  string // this one's name
	Admin   *etcdadmin.Admin
	Ledger  *ledger.Ledger
	// Files returns what a backup contains besides etcd's data.
	Files func() (map[string][]byte, error)
	// Gentle takes more time, so that etcd's clients notice less.
	Gentle bool
}

// Job makes backups.
type Job struct{ cfg Config }

// New returns a Job without starting anything.
func New(cfg Config) *Job { return &Job{cfg} }

// Options returns the options for destinations, from the configuration.
func Options(c *config.Cluster, l layout.Layout) backup.Options {
	s := c.Etcd.Backup.S3
	var via proxy.Config
	if ondisk.Exists(l.ConfigFile()) { // the administrator's machine may be in another network
		via = c.ProxyConfig()
	}
	return backup.Options{
		Memory: l.BackupDirsFile(), KeepFree: []string{l.EtcdData(), l.State()},
		S3: backup.S3{
			Endpoint: s.Endpoint, Region: s.Region, CAFile: s.CAFile, Proxy: s.Proxy, CredentialsFile: s.CredentialsFile,
			PathStyle: s.Addressing == config.S3PathStyle, HostStyle: s.Addressing == config.S3HostStyle, DefaultProxy: via,
		},
	}
}

// Destination returns the configured destination with this URL. A directory is below the machine's root.
func Destination(c *config.Cluster, l layout.Layout, url string) (backup.Target, error) {
	o := Options(c, l)
	o.Under = l.Under
	return backup.NewTarget(url, o)
}

// Destinations returns the configured destinations, and an error for each invalid one.
func Destinations(c *config.Cluster, l layout.Layout) ([]backup.Target, []error) {
	targets, errs := make([]backup.Target, len(c.Etcd.Backup.To)), make([]error, len(c.Etcd.Backup.To))
	for i, to := range c.Etcd.Backup.To {
		targets[i], errs[i] = Destination(c, l, to)
	}
	return targets, errs
}

// Write writes one backup to w.
func (j *Job) Write(ctx context.Context, w io.Writer) (backup.Manifest, error) {
	var none backup.Manifest
	recovery, err := KeepRecoveryKey(ctx, j.cfg.Ledger, j.cfg.Layout)
	if err != nil {
		return none, err
	}
	files, err := j.cfg.Files()
	if err != nil {
		return none, err
	}
	// If a rotation has just begun, the files may have new keys, which the old recovery key must not reveal.
	if next, err := ReadRecoveryKey(j.cfg.Layout); err == nil {
		recovery = next
	}
	to, err := backup.Recipients(recovery, j.cfg.Cluster.Etcd.Backup.Recipients)
	if err != nil {
		return none, err
	}
	id, err := j.cfg.Ledger.ID(ctx)
	if err != nil {
		return none, err
	}
	source, members, err := j.cfg.Admin.SnapshotSource(ctx)
	if err != nil {
		return none, err
	}
	keys, err := j.cfg.Admin.CountKeys(ctx, source)
	if err != nil {
		return none, err
	}
	m := backup.Manifest{
		Cluster: j.cfg.Cluster.Name, ID: id, EtcdID: source.ClusterID, Made: time.Now(), MadeBy: j.cfg.Master, Source: source.Name,
		Revision: source.Revision, Keys: keys, Members: []backup.Member{},
		Versions: backup.Versions{Hactl: version.Release, Etcd: source.Version, Kubernetes: WrittenBy(j.cfg.Cluster, j.cfg.Layout)},
	}
	for _, e := range members {
		if e.IDText != "" {
			m.Members = append(m.Members, backup.Member{Name: e.Name, ID: e.IDText, Role: string(e.Role), PeerURLs: e.PeerURLs})
		}
	}
	return backup.Write(w, to, backup.Content{Manifest: m, Files: files, Snapshot: func(begin func(int64) (io.Writer, error)) (string, error) {
		return j.cfg.Admin.Stream(ctx, source, func(size int64) (io.Writer, error) {
			w, err := begin(size)
			if j.cfg.Gentle {
				w = newThrottledWriter(w, newPacer(ctx, 0))
			}
			return w, err
		})
	}})
}

// Stored is the result for one destination.
type Stored struct {
	Destination string `json:"place"`
	Error       string `json:"error,omitempty"` // empty: the backup is stored there
	Hint        string `json:"hint,omitempty"`  // the next command
	// Pruned are the names of backups that were removed to free space.
	Pruned []string `json:"pruned,omitempty"`
	// Unpruned is the reason why old backups could not be removed.
	Unpruned string `json:"unpruned,omitempty"`

	ownDisk bool
}

// Result describes a backup and where it is stored.
type Result struct {
	Name         string          `json:"name"`
	Size         int64           `json:"sizeBytes"`
	Manifest     backup.Manifest `json:"manifest"`
	Took         float64         `json:"tookSeconds"`
	Destinations []Stored        `json:"places"`
	// Warnings describe the named files that are not in it.
	Warnings []string `json:"warnings,omitempty"`
}

// Save makes a backup, stores it in all configured destinations at the same time, and removes old ones
// there. It returns an error if no destination has it; other failures are in the Result. Both are
// recorded in the ledger. It returns ledger.ErrBusy while another master makes a backup.
func (j *Job) Save(ctx context.Context) (Result, error) { return j.save(ctx, nil) }

// SaveDue is Save for a schedule that saw the last attempt at the time tried. It returns
// ledger.ErrBusy if another master was faster, even if that one has finished.
func (j *Job) SaveDue(ctx context.Context, tried time.Time) (Result, error) {
	return j.save(ctx, &tried)
}

func (j *Job) save(ctx context.Context, tried *time.Time) (Result, error) {
	targets, errs := Destinations(j.cfg.Cluster, j.cfg.Layout)
	if len(targets) == 0 {
		return Result{}, exitcode.Errorf(exitcode.Usage, "etcd.backup.to contains no backup destination").
			WithHint("hactl backup save FILE, or add a destination to the configuration")
	}
	release, err := j.cfg.Ledger.Lock(ctx, ledger.Saving)
	if err != nil {
		return Result{}, err
	}
	defer release()
	before, err := j.cfg.Ledger.State(ctx)
	if err != nil {
		return Result{}, err
	}
	if tried != nil && !before.Tried.Equal(*tried) {
		return Result{}, ledger.ErrBusy
	}
	began := time.Now()
	r, spool, err := j.spool(ctx)
	if err == nil {
		defer spool.Close()
		r.Destinations = make([]Stored, len(targets))
		var all sync.WaitGroup
		for i, t := range targets {
			all.Go(func() {
				url := j.cfg.Cluster.Etcd.Backup.To[i]
				newest := before.Shared(url, j.cfg.Master)
				if dir, ok := t.(interface{ Shared(newest string) error }); ok && newest != "" {
					_, errs[i] = withTimeout(ctx, t, func(context.Context) (struct{}, error) { return struct{}{}, dir.Shared(newest) })
				}
				if errs[i] == nil {
					r.Destinations[i], errs[i] = j.store(ctx, t, r, spool)
				}
				r.Destinations[i].Destination = url
				if errs[i] != nil {
					r.Destinations[i].Error, r.Destinations[i].Hint = errs[i].Error(), exitcode.HintOf(errs[i])
				}
			})
		}
		all.Wait()
		r.Took = time.Since(began).Seconds()
	}
	recordErr := j.record(ctx, began, r, err)
	if err == nil {
		err = storedNowhere(errs)
	}
	return r, errors.Join(err, recordErr)
}

// storedNowhere returns an error if no destination has the backup.
func storedNowhere(errs []error) error {
	if slices.Contains(errs, nil) {
		return nil
	}
	all := errors.Join(errs...)
	return exitcode.Errorf(exitcode.Failed, "the backup could not be stored anywhere: %w", all).WithHint("%s", exitcode.HintOf(all))
}

// store puts a backup into one destination, and removes old ones there.
func (j *Job) store(ctx context.Context, t backup.Target, r Result, spool io.ReaderAt) (Stored, error) {
	var s Stored
	err := Put(ctx, t, r.Name, spool, r.Size)
	if err != nil && !errors.Is(err, backup.ErrFull) {
		return s, err
	}
	owner, unpruned := j.cfg.Ledger.Owner(ctx) // it knows which backups must stay
	if unpruned == nil {
		s.Pruned, _, unpruned = Prune(ctx, t, j.cfg.Cluster.Etcd.Backup, owner, false)
	}
	if unpruned != nil {
		s.Unpruned = unpruned.Error()
	}
	if err != nil && len(s.Pruned) > 0 { // they had filled the destination
		err = Put(ctx, t, r.Name, spool, r.Size)
	}
	if dir, ok := t.(interface{ OwnDisk() bool }); ok {
		s.ownDisk = dir.OwnDisk()
	}
	return s, err
}

// newSpool creates a file without a name, which disappears with the program.
func (j *Job) newSpool() (*os.File, error) {
	f, err := os.CreateTemp(j.cfg.Layout.State(), ".backup-*")
	if err != nil {
		return nil, fmt.Errorf("make room for the backup: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// spool writes a backup to a new spool.
func (j *Job) spool(ctx context.Context) (Result, *os.File, error) {
	f, err := j.newSpool()
	if err != nil {
		return Result{}, nil, err
	}
	m, err := j.Write(ctx, newSpaceChecked(f, j.cfg.Layout.State(), j.cfg.Layout))
	if err != nil {
		return Result{}, nil, errors.Join(err, f.Close())
	}
	size, err := f.Seek(0, io.SeekEnd)
	return Result{Name: m.Name(), Size: size, Manifest: m}, f, err
}

// SaveTo makes a backup in a single destination, which need not be configured, and removes nothing
// there.
func (j *Job) SaveTo(ctx context.Context, url string) (Result, error) {
	t, err := backup.NewTarget(url, Options(j.cfg.Cluster, j.cfg.Layout))
	if err != nil {
		return Result{}, err
	}
	began := time.Now()
	r, spool, err := j.spool(ctx)
	if err != nil {
		return r, err
	}
	defer spool.Close()
	r.Destinations = []Stored{{Destination: url}}
	err = Put(ctx, t, r.Name, spool, r.Size)
	r.Took = time.Since(began).Seconds()
	return r, err
}

// SaveFile makes a backup in a new file, which only appears once it is complete.
func (j *Job) SaveFile(ctx context.Context, path string) (backup.Manifest, error) {
	if _, err := os.Lstat(path); err == nil {
		return backup.Manifest{}, exitcode.Errorf(exitcode.Refused, "%s exists", path).WithHint("use another name, or remove it first")
	}
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+".tmp-*") // 0600
	if err != nil {
		if cause, ok := errors.AsType[*fs.PathError](err); ok {
			err = cause.Err // omit the temporary name from the message
		}
		return backup.Manifest{}, exitcode.Errorf(exitcode.Failed, "save a backup in %s: %w", dir, err).
			WithHint("check that the directory exists and is writable: ls -ld %s", dir)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	m, err := j.Write(ctx, newSpaceChecked(f, dir, j.cfg.Layout))
	if err != nil {
		return m, err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return m, fmt.Errorf("save a backup: %w", err)
	}
	return m, atomicfile.RenameNoReplace(f.Name(), path)
}

// WrittenBy returns the version of Kubernetes whose formats the data has now.
func WrittenBy(c *config.Cluster, l layout.Layout) string {
	k := c.Kubernetes
	k.Emulation = config.ReadEmulation(l)
	return k.Served().Version
}
