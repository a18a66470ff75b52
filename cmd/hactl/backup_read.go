package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/restore"
)

func backupLs(c *cli.Context, e *env) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	list, err := backups.Finder{Layout: layoutOf(c)}.List(ctx, c.Args().First())
	switch {
	case list == nil:
		return err
	case asJSON(c):
		return errors.Join(writeJSON(e.stdout, list), err)
	case len(list.Backups) == 0 && err == nil:
		fmt.Fprintln(e.stderr, noBackup(c, e, list.Searched))
	}
	rows := plain.Rows{{"NAME", "MADE", "AGE", "REVISION", "SIZE", "DESTINATION", "NOTE"}}
	for _, b := range list.Backups {
		note := "-"
		if !b.Whole {
			note = "truncated"
		}
		rows.Add(b.Name, b.Made.Format(time.RFC3339), time.Since(b.Made).Round(time.Minute), b.Revision, etcdBytes(b.Size), b.Destination, note)
	}
	return errors.Join(plain.Table(e.stdout, rows), err)
}

// noBackup says where no backup was found, and what to type next.
func noBackup(c *cli.Context, e *env, searched []string) string {
	local := slices.ContainsFunc(searched, func(d string) bool { return strings.HasPrefix(d, "dir:") })
	text := "there is no backup in " + strings.Join(searched, " or ")
	l := layoutOf(c)
	configured, err := there(l.ConfigFile())
	switch {
	case c.Args().Present():
		return text + " (files that you named yourself are not listed)\n" +
			"try: hactl backup verify FILE, or hactl backup ls, on a master, for the configured destinations"
	case err == nil && !configured:
		text = fmt.Sprintf("%s, the default destination; %s, which may name another one, does not exist\n"+
			"try: hactl backup ls dir:///directory, or s3://bucket/prefix", text, l.ConfigFile())
		if systemdRuns(l) {
			if dev := devRootHint(c.Context, e, nil); dev != "" {
				text += "; " + dev
			}
		}
		return text
	case len(searched) == 0:
		return "etcd.backup.to in the configuration names no backup destination\ntry: hactl backup ls dir:///directory, or s3://bucket/prefix"
	}
	save := "hactl backup save" + l.RootFlag() + " makes one"
	cluster, err := config.Load(l)
	if oneMaster := err == nil && len(cluster.Masters) == 1; !local || oneMaster {
		return text + "\ntry: " + save
	}
	others := "the same command on the other masters"
	if name, _ := devMaster(l, e); name != "" {
		others = "the same command with the --root of the other masters"
	}
	return fmt.Sprintf("%s; a directory that is not a share only has the backups that this master made or has copied\ntry: %s; %s", text, others, save)
}

func backupVerify(c *cli.Context, e *env) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	to, err := momentOf(c, "to")
	if err != nil {
		return err
	}
	v, err := backups.Verify(ctx, backups.VerifyOptions{
		Finder: backups.Finder{Layout: layoutOf(c), ID: c.String("id"), Stdin: e.stdin},
		Backup: c.Args().First(), To: to, Identity: c.String("identity"),
		Restore: c.Bool("restore"), Scratch: c.String("scratch"), KubeDir: fallbackKubeDir(e),
		Pace: job.Pace{Gentle: throttled(c), Calm: c.Duration("calm")},
	})
	switch {
	case v == nil:
		return err
	case asJSON(c):
		return errors.Join(writeJSON(e.stdout, v), err)
	}
	m := v.Manifest
	fmt.Fprintf(e.stdout, "%s is intact: %s at revision %d, %d keys, %s, made on %s at %s\n",
		plain.Text(v.Backup), plain.Text(m.Cluster), m.Revision, m.Keys, etcdBytes(m.Size), plain.Text(m.MadeBy), m.Made.Format(time.RFC3339))
	if v.To != nil {
		fmt.Fprintf(e.stdout, "the %d changes after it are intact, up to %s\n", v.To.Revision-m.Revision, v.To)
	}
	if v.Restored != nil {
		fmt.Fprintf(e.stdout, "test restore: %d keys read at revision %d\n", v.Restored.Keys, v.Restored.Revision)
		if served := v.Restored.String(); served != "" {
			fmt.Fprintln(e.stdout, plain.Text(served))
		}
		warn(e, v.Restored.Warnings...)
	}
	return err
}

// printBackedUpConfig prints the configuration with which a backup was made.
func printBackedUpConfig(c *cli.Context, e *env) error {
	from := c.Args().First()
	if restore.IsSnapshot(from) {
		return exitcode.Errorf(exitcode.Usage, "%s is an etcd snapshot, which contains no configuration", from).
			WithHint("hactl config print-defaults prints one to start from")
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	src, err := restore.Open(ctx, converge.Config{Layout: layoutOf(c), Progress: e.stderr}, restoreFrom(c, e, from))
	if err != nil {
		return err
	}
	defer src.Close()
	cluster, err := src.Config()
	if err != nil {
		return err
	}
	text, err := config.Brief(cluster)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(e.stdout, "%sbackup config. It lacks the entries of your own add-ons.\n%s", apply.WrittenBy, text)
	return err
}

func warn(e *env, warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(e.stderr, "warning: "+plain.Text(w))
	}
}

// there reports whether a file exists.
func there(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
