package backups

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/local"
)

// Finder finds backups from this machine.
type Finder struct {
	Layout layout.Layout
	// ConfigFile says how to reach the destinations; empty: the installed configuration, or else the
	// default one.
	ConfigFile string
	// ID selects the newest backup by its cluster's ID; empty: by the configured cluster name.
	ID    string
	Stdin io.Reader // the backup called "-"
}

// Listing is what `backup ls -o json` prints: a contract, see docs/reference/json.md.
type Listing struct {
	Backups  []Stored  `json:"backups"`
	Problems []Problem `json:"problems"`
	// Searched are the destinations that could be listed.
	Searched []string        `json:"-"`
	Targets  []backup.Target `json:"-"` // the same
}

// Stored is a backup in a destination.
type Stored struct {
	Destination string `json:"place"`
	backup.Entry

	target backup.Target
}

// Problem is a destination that could not be listed.
type Problem struct {
	Destination string `json:"place"`
	Error       string `json:"error"`
}

// List lists the backups in one destination or, if that is empty, in all configured ones. If some
// cannot be listed, it returns a Listing together with their errors.
func (f Finder) List(ctx context.Context, destination string) (*Listing, error) {
	cluster, err := f.cluster()
	if err != nil {
		return nil, err
	}
	if destination == "" {
		return list(ctx, configured(cluster, f.Layout))
	}
	o := job.Options(cluster, f.Layout)
	o.Typed = true
	t, err := backup.NewTarget(destination, o)
	if err != nil {
		return nil, err
	}
	return list(ctx, []target{{Target: t}})
}

// Open opens the first readable copy of the backup that arg names, and returns its full name. arg is
// empty for the newest backup, the name of one in a configured destination, or what backup.OpenAny
// takes.
func (f Finder) Open(ctx context.Context, arg string) (name string, r io.ReadCloser, err error) {
	copies, err := f.find(ctx, arg)
	if err != nil {
		return "", nil, err
	}
	var errs []error
	for _, c := range copies {
		r, err := c.open(ctx)
		if err == nil {
			return c.name, r, nil
		}
		errs = append(errs, err)
	}
	return "", nil, errors.Join(errs...)
}

func (f Finder) cluster() (*config.Cluster, error) {
	if f.ConfigFile != "" {
		cluster, err := local.LoadConfig(f.ConfigFile, f.Layout)
		if err != nil {
			return nil, err
		}
		for _, file := range cluster.MastersFiles() {
			*file.Path = config.AtDesk(*file.Path, filepath.Dir(f.ConfigFile))
		}
		return cluster, nil
	}
	cluster, err := config.Load(f.Layout)
	if errors.Is(err, fs.ErrNotExist) {
		return config.Default(), nil
	}
	return cluster, err
}

// target is a destination, or the reason why it cannot be used.
type target struct {
	backup.Target
	err error
}

// configured returns the configured destinations, named so that a person can type them.
func configured(cluster *config.Cluster, l layout.Layout) []target {
	all := make([]target, len(cluster.Etcd.Backup.To))
	for i, to := range cluster.Etcd.Backup.To {
		all[i].Target, all[i].err = backup.NewTarget(belowRoot(l, to), job.Options(cluster, l))
	}
	return all
}

// belowRoot returns where a configured destination really is: a configured directory is below
// --root, a typed one is not.
func belowRoot(l layout.Layout, destination string) string {
	u, err := url.Parse(destination)
	if l.Root == "" || err != nil || u.Scheme != "dir" || !filepath.IsAbs(u.Path) {
		return destination
	}
	u.Path, _ = filepath.Abs(l.Under(u.Path)) // on an error the path is empty, which NewTarget rejects
	u.RawPath = ""
	return u.String()
}

func list(ctx context.Context, targets []target) (*Listing, error) {
	found := make([][]backup.Entry, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		if t.err == nil {
			wg.Go(func() { found[i], targets[i].err = job.List(ctx, t.Target) })
		}
	}
	wg.Wait()
	all := &Listing{Backups: []Stored{}, Problems: []Problem{}}
	var errs []error
	for i, t := range targets {
		name := ""
		if t.Target != nil {
			name = t.String()
		}
		if t.err != nil {
			all.Problems, errs = append(all.Problems, Problem{name, t.err.Error()}), append(errs, t.err)
		} else {
			all.Searched, all.Targets = append(all.Searched, name), append(all.Targets, t.Target)
		}
		for _, e := range found[i] {
			all.Backups = append(all.Backups, Stored{name, e, t.Target})
		}
	}
	return all, errors.Join(errs...)
}

// backupCopy is one copy of a backup.
type backupCopy struct {
	name string
	open func(context.Context) (io.ReadCloser, error)
	in   backup.Target // nil: it was named by its location
}

// read opens the copy, and reads everything before etcd's data.
func (c backupCopy) read(ctx context.Context, ids []age.Identity) (*backup.Reader, error) {
	content, err := c.open(ctx)
	if err != nil {
		return nil, err
	}
	r, err := backup.OpenReader(content, ids...)
	return r, Explain(c.name, err)
}

func openers(copies []Stored) (all []backupCopy) {
	for _, b := range copies {
		all = append(all, backupCopy{b.Destination + "/" + b.Name, func(ctx context.Context) (io.ReadCloser, error) { return b.target.Open(ctx, b.Name) }, b.target})
	}
	return all
}

const noBackupHint = "hactl backup ls; hactl backup save makes one"

// find returns all copies of the backup that arg names; see Open.
func (f Finder) find(ctx context.Context, arg string) ([]backupCopy, error) {
	_, named := backup.ParseName(arg, 0)
	_, err := os.Lstat(arg)
	if isLocation := !named || err == nil; arg != "" && isLocation {
		return f.findByLocation(arg)
	}
	cluster, err := f.cluster()
	if err != nil {
		return nil, err
	}
	all, unlisted := list(ctx, configured(cluster, f.Layout))
	name := arg
	if arg == "" {
		if name, err = f.newest(all.Backups, cluster.Name); err != nil {
			return nil, err
		}
	}
	if found := openers(copiesOf(all.Backups, name)); len(found) > 0 {
		return found, nil
	}
	none := exitcode.Errorf(exitcode.Failed, "%w %s", backup.ErrNotFound, arg).WithHint(noBackupHint)
	if unlisted != nil { // it may be in the destination that could not be listed
		return nil, errors.Join(none, unlisted)
	}
	return nil, none.WithReason(exitcode.BackupNotFound)
}

// findByLocation is find for a file, a pipe or a URL.
func (f Finder) findByLocation(arg string) ([]backupCopy, error) {
	if err := notADirectory(arg, exitcode.Failed); err != nil {
		return nil, err
	}
	cluster, err := f.cluster()
	if err != nil && strings.Contains(arg, "://") {
		return nil, err
	}
	if err != nil { // a file or a pipe needs no configuration
		cluster = config.Default()
	}
	return []backupCopy{{name: arg, open: func(ctx context.Context) (io.ReadCloser, error) {
		r, err := backup.OpenAny(ctx, arg, f.Stdin, job.Options(cluster, f.Layout))
		if errors.Is(err, backup.ErrNotFound) && !errors.As(err, new(*exitcode.Error)) {
			return nil, exitcode.Errorf(exitcode.Failed, "%w", err).WithHint(noBackupHint)
		}
		return r, err
	}}}, nil
}

// newest returns the name of this cluster's newest backup; empty: there is none. Other clusters may
// keep theirs in the same destinations.
func (f Finder) newest(all []Stored, cluster string) (string, error) {
	var ours []backup.Entry
	for _, b := range all {
		byName, byID := f.ID == "" && b.Cluster == cluster, f.ID != "" && b.ID == f.ID
		if byName || byID {
			ours = append(ours, b.Entry)
		}
	}
	newest, err := backup.Choose(ours)
	if errors.Is(err, backup.ErrNotFound) {
		err = nil
	}
	return newest.Name, err
}

// copiesOf returns the backups with this name, in an order that changes from day to day, so that
// test restores read from each destination.
func copiesOf(all []Stored, name string) []Stored {
	same := slices.DeleteFunc(slices.Clone(all), func(b Stored) bool { return b.Name != name })
	if len(same) < 2 {
		return same
	}
	first := int(same[0].Made.Unix()/(24*60*60)) % len(same)
	return slices.Concat(same[first:], same[:first])
}

// notADirectory returns an error with code if path is a directory; the hint gives its URL.
func notADirectory(path string, code int) error {
	if fi, err := os.Stat(path); path == "-" || err != nil || !fi.IsDir() {
		return nil //nolint:nilerr // opening it will say what is wrong
	}
	full, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	return exitcode.Errorf(code, "%s is a directory", path).WithHint("use %s", plain.Word((&url.URL{Scheme: "dir", Path: full}).String()))
}
