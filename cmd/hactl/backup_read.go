package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master/testrestore"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/pki"
)

// backupRow is one row of `backup ls -o json`: a contract, see docs/backup.md.
type backupRow struct {
	Place string `json:"place"`
	backup.Entry
}

type backupTrouble struct {
	Place string `json:"place"`
	Error string `json:"error"`
}

type backupList struct {
	Backups  []backupRow     `json:"backups"`
	Problems []backupTrouble `json:"problems"` // places that could not be read
}

// backupConfig is the configuration that says how to reach the places: the one given (restore
// --config), else the installed one, else the default.
func backupConfig(c *cli.Context) (*config.Cluster, error) {
	l := layoutOf(c)
	if file := c.String("config"); file != "" {
		return bootstrap.LoadConfig(file, l)
	}
	cluster, err := config.Load(l)
	if errors.Is(err, fs.ErrNotExist) {
		return config.Default(), nil
	}
	return cluster, err
}

// backupPlaces returns the place that the argument names, or the configured ones.
func backupPlaces(c *cli.Context, arg string) ([]backup.Target, []error, error) {
	cluster, err := backupConfig(c)
	if err != nil {
		return nil, nil, err
	}
	if arg == "" {
		targets, errs := configuredPlaces(cluster, layoutOf(c))
		return targets, errs, nil
	}
	o := job.Options(cluster, layoutOf(c))
	o.Typed = true
	t, err := backup.NewTarget(arg, o)
	return []backup.Target{t}, []error{nil}, err
}

// configuredPlaces returns the configured places, named so that a person can type them.
func configuredPlaces(cluster *config.Cluster, l layout.Layout) ([]backup.Target, []error) {
	to := cluster.Etcd.Backup.To
	targets, errs := make([]backup.Target, len(to)), make([]error, len(to))
	for i, place := range to {
		targets[i], errs[i] = backup.NewTarget(placeBelow(l, place), job.Options(cluster, l))
	}
	return targets, errs
}

// placeBelow returns where a configured place really is: a configured folder is below --root, a
// typed one is not.
func placeBelow(l layout.Layout, place string) string {
	u, err := url.Parse(place)
	if l.Root == "" || err != nil || u.Scheme != "dir" || !filepath.IsAbs(u.Path) {
		return place
	}
	u.Path, _ = filepath.Abs(l.Under(u.Path)) // on an error the path is empty, which NewTarget rejects
	u.RawPath = ""
	return u.String()
}

func listBackups(ctx context.Context, targets []backup.Target, errs []error) (backupList, error) {
	list := backupList{Backups: []backupRow{}, Problems: []backupTrouble{}}
	found := make([][]backup.Entry, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		if errs[i] == nil {
			wg.Go(func() { found[i], errs[i] = job.List(ctx, t) })
		}
	}
	wg.Wait()
	for i, t := range targets {
		if errs[i] != nil {
			place := ""
			if t != nil {
				place = t.String()
			}
			list.Problems = append(list.Problems, backupTrouble{place, errs[i].Error()})
		}
		for _, e := range found[i] {
			list.Backups = append(list.Backups, backupRow{t.String(), e})
		}
	}
	return list, errors.Join(errs...)
}

func backupLs(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().Get(1)).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	targets, errs, err := backupPlaces(c, c.Args().First())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	list, err := listBackups(ctx, targets, errs)
	if asJSON {
		return errors.Join(writeJSON(e.stdout, list), err)
	}
	if len(list.Backups) == 0 && err == nil {
		fmt.Fprintln(e.stderr, noBackup(c, e, targets))
	}
	rows := plain.Rows{{"NAME", "MADE", "AGE", "REVISION", "SIZE", "PLACE", "NOTE"}}
	for _, b := range list.Backups {
		note := "-"
		if !b.Whole {
			note = "cut off"
		}
		rows.Add(b.Name, b.Made.Format(time.RFC3339), time.Since(b.Made).Round(time.Minute), b.Revision, etcdBytes(b.Size), b.Place, note)
	}
	return errors.Join(plain.Table(e.stdout, rows), err)
}

// noBackup says where no backup was found, and what to type next.
func noBackup(c *cli.Context, e *env, places []backup.Target) string {
	var in []string
	local := false
	for _, p := range places {
		in = append(in, p.String())
		local = local || strings.HasPrefix(p.String(), "dir:")
	}
	text := "there is no backup in " + strings.Join(in, " or ")
	l := layoutOf(c)
	configured, err := there(l.ConfigFile())
	switch {
	case c.Args().Present():
		return text + " (files that you named yourself are not listed)\ntry: hactl backup verify FILE, or hactl backup ls, on a master, for the configured places"
	case err == nil && !configured:
		text = fmt.Sprintf("%s, the default place; %s, which may name another one, does not exist\ntry: hactl backup ls dir:///folder, or s3://bucket/prefix", text, l.ConfigFile())
		if l.Root == "" {
			if dev := devRootHint(c.Context, e, nil); dev != "" {
				text += "; " + dev
			}
		}
		return text
	case len(places) == 0:
		return "etcd.backup.to in the configuration names no place for backups\ntry: hactl backup ls dir:///folder, or s3://bucket/prefix"
	}
	root := ""
	if l.Root != "" {
		root = " --root " + plain.Word(l.Root)
	}
	save := "hactl backup save" + root + " makes one"
	if cluster, err := config.Load(l); !local || err == nil && len(cluster.Masters) == 1 {
		return text + "\ntry: " + save
	}
	others := "the same command on the other masters"
	if name, _ := devMaster(l, e); name != "" {
		others = "the same command with the --root of the other masters"
	}
	return fmt.Sprintf("%s; a directory that is not a share only has the backups that this master made or has copied\ntry: %s; %s", text, others, save)
}

// backupSource is one backup that has not been opened yet.
type backupSource struct {
	name string
	open func(context.Context) (io.ReadCloser, error)
	pace job.Pace
}

// openBackup opens the backup that the argument names: see findBackup.
func openBackup(ctx context.Context, c *cli.Context, e *env, arg string) (string, io.ReadCloser, error) {
	sources, err := findBackup(ctx, c, e, arg)
	if err != nil {
		return "", nil, err
	}
	var errs []error
	for _, s := range sources {
		r, err := s.open(ctx)
		if err == nil {
			return s.name, r, nil
		}
		errs = append(errs, err)
	}
	return "", nil, errors.Join(errs...)
}

// findBackup finds what the argument names: the newest backup (no argument), the name of one in a
// configured place, or what backup.OpenAny takes. Each place that has the backup is a source.
func findBackup(ctx context.Context, c *cli.Context, e *env, arg string) ([]backupSource, error) {
	_, named := backup.ParseName(arg, 0)
	if _, err := os.Lstat(arg); arg != "" && (!named || err == nil) {
		if err := noFolder(arg, exitcode.Failed); err != nil {
			return nil, err
		}
		cluster, err := backupConfig(c)
		if err != nil && strings.Contains(arg, "://") {
			return nil, err
		}
		if err != nil { // a file or a pipe needs no configuration
			cluster = config.Default()
		}
		return []backupSource{{name: arg, open: func(ctx context.Context) (io.ReadCloser, error) {
			r, err := backup.OpenAny(ctx, arg, e.stdin, job.Options(cluster, layoutOf(c)))
			return r, notFound(err)
		}}}, nil
	}
	cluster, err := backupConfig(c)
	if err != nil {
		return nil, err
	}
	targets, errs := configuredPlaces(cluster, layoutOf(c))
	list, err := listBackups(ctx, targets, errs)
	// Other clusters may keep their backups in the same places.
	ours := func(b backupRow) bool { return b.Cluster == cluster.Name }
	if id := c.String("id"); id != "" {
		ours = func(b backupRow) bool { return b.ID == id }
	}
	name := arg
	if arg == "" {
		var all []backup.Entry
		for _, b := range list.Backups {
			if ours(b) {
				all = append(all, b.Entry)
			}
		}
		newest, chooseErr := backup.Choose(all)
		if chooseErr != nil && !errors.Is(chooseErr, backup.ErrNotFound) {
			return nil, chooseErr
		}
		name = newest.Name
	}
	var found []backupSource
	for _, b := range copiesOf(list.Backups, name) {
		at := slices.IndexFunc(targets, func(t backup.Target) bool { return t != nil && t.String() == b.Place })
		found = append(found, backupSource{name: b.Place + "/" + b.Name, open: func(ctx context.Context) (io.ReadCloser, error) { return targets[at].Open(ctx, b.Name) }})
	}
	if len(found) == 0 {
		none := exitcode.Errorf(exitcode.Failed, "%w %s", backup.ErrNotFound, arg).WithHint(noBackupHint)
		if err != nil { // it may be in the destination that could not be listed
			return nil, errors.Join(none, err)
		}
		return nil, none.WithReason(exitcode.BackupNotFound)
	}
	return found, nil
}

// noFolder returns an error with code if path is a folder; the hint gives the folder's URL.
func noFolder(path string, code int) error {
	if fi, err := os.Stat(path); path == "-" || err != nil || !fi.IsDir() {
		return nil //nolint:nilerr // opening it will say what is wrong
	}
	full, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	return exitcode.Errorf(code, "%s is a folder", path).WithHint("use %s", plain.Word(folderURL(full)))
}

// folderURL returns the URL that names a folder as a place for backups.
func folderURL(path string) string { return (&url.URL{Scheme: "dir", Path: path}).String() }

// copiesOf returns the backups with this name, in an order that changes from day to day, so that
// test restores read from each place.
func copiesOf(all []backupRow, name string) []backupRow {
	same := slices.DeleteFunc(slices.Clone(all), func(b backupRow) bool { return b.Name != name })
	if len(same) < 2 {
		return same
	}
	first := int(same[0].Made.Unix()/(24*60*60)) % len(same)
	return slices.Concat(same[first:], same[:first])
}

const noBackupHint = "hactl backup ls; hactl backup save makes one"

// notFound adds what to do about a missing backup.
func notFound(err error) error {
	var coded *exitcode.Error
	if !errors.Is(err, backup.ErrNotFound) || errors.As(err, &coded) {
		return err
	}
	return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint(noBackupHint)
}

// verified is what `backup verify -o json` prints: a contract, see docs/backup.md.
type verified struct {
	Backup   string          `json:"backup"`
	Manifest backup.Manifest `json:"manifest"`
	Files    int             `json:"files"`
	Restored *testRestored   `json:"restored,omitempty"`
	Took     float64         `json:"tookSeconds"`
}

type testRestored struct {
	job.Rehearsed
	testrestore.Result
}

func backupVerify(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().Get(1)).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	file := c.String("identity")
	if file == "" {
		file = filepath.Join(layoutOf(c).PKI(), pki.RecoveryKeyFile)
	}
	ids, err := backup.ReadIdentities(file)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	began := time.Now()
	sources, err := findBackup(ctx, c, e, c.Args().First())
	if err != nil {
		return err
	}
	var scratch job.Scratch
	var apiServer string
	if c.Bool("restore") {
		cluster, err := backupConfig(c)
		if err != nil { // a file or a pipe needs no configuration
			cluster = config.Default()
		}
		apiServer = findAPIServer(ctx, e, cluster, layoutOf(c))
		if scratch.Folder = c.String("scratch"); scratch.Folder == "" {
			l := layoutOf(c)
			if master, _ := there(l.State()); !master { // then nothing stays; Remove only deletes empty folders
				defer func() { _ = errors.Join(os.Remove(l.Rehearsal()), os.Remove(l.State())) }()
			}
			if scratch, err = job.DefaultScratch(l); err != nil {
				return fmt.Errorf("make room for a test restore: %w", err)
			}
		}
	}
	// One whole copy is enough to restore from, but the user must hear about a bad one.
	var v verified
	var bad []error
	for _, s := range sources {
		s.pace = job.Pace{Gentle: beGentle(c), Calm: c.Duration("calm")}
		if v, err = s.verify(ctx, ids, scratch, apiServer); err == nil {
			break
		}
		bad = append(bad, err)
	}
	if err != nil {
		return errors.Join(bad...)
	}
	v.Took = time.Since(began).Seconds()
	if asJSON {
		return errors.Join(writeJSON(e.stdout, v), errors.Join(bad...))
	}
	m := v.Manifest
	fmt.Fprintf(e.stdout, "%s is whole: %s at revision %d, %d keys, %s, made on %s at %s\n",
		plain.Text(v.Backup), plain.Text(m.Cluster), m.Revision, m.Keys, etcdBytes(m.Size), plain.Text(m.MadeBy), m.Made.Format(time.RFC3339))
	if v.Restored != nil {
		fmt.Fprintf(e.stdout, "restored as a test: %d keys read at revision %d\n", v.Restored.Keys, v.Restored.Revision)
		if served := v.Restored.String(); served != "" {
			fmt.Fprintln(e.stdout, plain.Text(served))
		}
		warn(e, v.Restored.Warnings...)
	}
	return errors.Join(bad...)
}

// verify reads the whole backup and, if scratch names a folder, restores it there as a test.
func (s backupSource) verify(ctx context.Context, ids []age.Identity, scratch job.Scratch, apiServer string) (verified, error) {
	v := verified{Backup: s.name}
	src, err := s.open(ctx)
	if err != nil {
		return v, err
	}
	defer src.Close()
	r, err := backup.NewReader(src, ids...)
	if err != nil {
		return v, badBackup(s.name, err)
	}
	defer r.Close()
	v.Manifest, v.Files = r.Manifest, len(r.Files)
	if scratch.Folder == "" {
		return v, badBackup(s.name, r.Snapshot(io.Discard))
	}
	test, err := testOf(r.Files, r.Manifest.Versions.Kubernetes, apiServer, s.pace.Gentle)
	if err == nil {
		v.Restored = &testRestored{}
		v.Restored.Rehearsed, err = job.Rehearse(ctx, r, scratch, s.pace, test)
		v.Restored.Result = test.Result
	}
	return v, badBackup(s.name, err)
}

// printBackedUpConfig prints the configuration with which a backup was made.
func printBackedUpConfig(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().Get(1)).WithHint("%s --help", c.Command.HelpName)
	}
	from := c.Args().First()
	if isSnapshotFile(from) {
		return exitcode.Errorf(exitcode.Usage, "%s is an etcd snapshot, which contains no configuration", from).WithHint("hactl config print-defaults prints one to start from")
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	src, err := openSource(ctx, c, e, from)
	if err != nil {
		return err
	}
	defer src.close()
	t := restoring{env: e, layout: elsewhere, src: src}
	defer t.clean()
	cluster, err := t.configOf()
	if err != nil {
		return err
	}
	text, err := config.Brief(cluster)
	if err != nil {
		return err
	}
	_, err = e.stdout.Write(text)
	return err
}

// badBackup adds what to do about a backup that cannot be used.
func badBackup(name string, err error) error {
	var coded *exitcode.Error
	failed := exitcode.Errorf(exitcode.Failed, "%s: %w", name, err)
	switch {
	case err == nil, errors.As(err, &coded):
		return err
	case errors.Is(err, backup.ErrKey):
		return failed.WithHint("--identity FILE, with the key of the cluster that made the backup (hactl backup key) or of one of its recipients")
	case errors.Is(err, backup.ErrNewer):
		return failed.WithHint("use a newer hactl")
	case errors.Is(err, backup.ErrCut), errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrNotBackup):
		return failed.WithHint("use another backup: hactl backup ls")
	case errors.Is(err, fs.ErrNotExist):
		return failed.WithHint("hactl backup ls")
	}
	return failed
}
