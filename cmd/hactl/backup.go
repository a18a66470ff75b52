package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
)

func backupCommand(e *env) *cli.Command {
	flags := func(more ...cli.Flag) []cli.Flag {
		return append([]cli.Flag{
			rootFlag(),
			&cli.DurationFlag{Name: "timeout", Value: time.Hour, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long"},
		}, more...)
	}
	identity := &cli.StringFlag{Name: "identity", Aliases: []string{"i"}, TakesFile: true, EnvVars: []string{"HACTL_IDENTITY"},
		Usage: "the key `FILE` that opens the backup; default: this master's recovery key"}
	return &cli.Command{
		Name:  "backup",
		Usage: "back up the whole cluster into one encrypted file; list and check backups",
		Description: "A backup holds etcd's data, the CAs and other shared secrets, and the configuration: enough to start on new\n" +
			"machines. The agents make backups on the schedule in etcd.backup of the configuration. See docs/backup.md",
		Subcommands: []*cli.Command{
			{
				Name: "save", Usage: "make a backup now", ArgsUsage: "[FILE|-|dir:///folder|s3://bucket/prefix]",
				Description: "Without an argument the backup goes to the configured places, like scheduled ones, and old backups are\n" +
					"removed there. FILE must not exist yet; - is stdout.",
				Flags: flags(jsonFlag("table"), gentleFlag(), &cli.TimestampFlag{Name: "due", Layout: time.RFC3339, Hidden: true}, &cli.StringFlag{Name: "name", EnvVars: []string{"HACTL_NAME"}, Usage: "this master's `NAME`; default: the host's"}),
				Action: func(c *cli.Context) error {
					return withBackups(c, e, 1, func(ctx context.Context, t backupTool) error {
						return t.save(ctx, c.Args().First(), c.Timestamp("due"))
					})
				},
			},
			{
				Name: "ls", Usage: "list the backups in the configured places, or in one", ArgsUsage: "[dir:///folder|s3://bucket/prefix]",
				Description: "Works without etcd and without a key.", Flags: flags(jsonFlag("table")),
				Action: func(c *cli.Context) error { return backupLs(c, e) },
			},
			{
				Name: "verify", Usage: "read a whole backup and check it", ArgsUsage: "[FILE|-|NAME|dir:///folder[/NAME]|s3://bucket/prefix[/NAME]]",
				Description: "Without an argument it checks the newest backup. With --restore it also restores it into a temporary etcd\n" +
					"member, and starts a kube-apiserver on that, from the backup's files alone. It needs no cluster, only the key.",
				Flags: flags(jsonFlag("table"), identity, gentleFlag(),
					&cli.BoolFlag{Name: "restore", EnvVars: []string{"HACTL_RESTORE"}, Usage: "also restore it, as a test"},
					&cli.DurationFlag{Name: "calm", EnvVars: []string{"HACTL_CALM"}, Usage: "with --gentle, use hardly any processor time for so long; scheduled test restores do this"},
					&cli.StringFlag{Name: "id", Usage: "the newest backup with this `ID`, which follows the cluster's name in a backup's name"},
					&cli.StringFlag{Name: "scratch", TakesFile: true, EnvVars: []string{"HACTL_SCRATCH"}, Usage: "`FOLDER` for the test restore; default: hactl's own, beside etcd's data"},
				),
				Action: func(c *cli.Context) error { return backupVerify(c, e) },
			},
			{
				Name: "config", Usage: "print the cluster.yaml in a backup", ArgsUsage: "[FILE|-|NAME|dir:///folder[/NAME]|s3://bucket/prefix[/NAME]]",
				Description: "It includes the drop-ins. To restore on machines with other addresses, write these into it:\n\n" +
					"    hactl backup config --identity recovery.key s3://backups/prod > cluster.yaml\n" +
					"    hactl restore --identity recovery.key --config cluster.yaml s3://backups/prod",
				Flags:  flags(identity),
				Action: func(c *cli.Context) error { return printBackedUpConfig(c, e) },
			},
			backupCopyCommand(e, flags()),
			{
				Name: "prune", Usage: "remove the backups that the configuration does not keep", Flags: flags(dryRunFlag(), yesFlag()),
				Description: "The newest complete backup is never removed, nor are backups of other clusters.",
				Action: func(c *cli.Context) error {
					return withBackups(c, e, 0, func(ctx context.Context, t backupTool) error { return t.prune(ctx, c) })
				},
			},
			{
				Name: "key", Usage: "print the recovery key, which opens every backup", Flags: flags(),
				Description: "Keep it somewhere other than the masters: if they are lost, nothing else opens the backups.",
				Action: func(c *cli.Context) error {
					return withBackups(c, e, 0, func(ctx context.Context, t backupTool) error { return t.key(ctx) })
				},
			},
		},
	}
}

// backupTool holds what is common to the backup commands that need the cluster.
type backupTool struct {
	*job.Job
	etcd    *clientv3.Client
	tls     *tls.Config
	ledger  *ledger.Ledger
	cluster *config.Cluster
	layout  layout.Layout
	env     *env
	json    bool
}

func gentleFlag() cli.Flag {
	return &cli.BoolFlag{Name: "gentle", EnvVars: []string{"HACTL_GENTLE"}, Usage: "take several times as long, so that clients of the API notice less; scheduled backups do this"}
}

// beGentle reports whether --gentle was given, and then limits this process to one processor.
func beGentle(c *cli.Context) bool {
	gentle := c.Bool("gentle")
	if gentle {
		runtime.GOMAXPROCS(1)
	}
	return gentle
}

func withBackups(c *cli.Context, e *env, args int, f func(context.Context, backupTool) error) error {
	if c.NArg() > args {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().Get(args)).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	t, err := openBackups(layoutOf(c))
	if err != nil {
		return err
	}
	defer t.etcd.Close()
	t.env, t.json = e, asJSON
	name := nameOf(c, e)
	if name == "" {
		if name, err = os.Hostname(); err != nil {
			return err
		}
	}
	t.Job = job.New(job.Config{
		Cluster: t.cluster, Layout: t.layout, Master: name, Ledger: t.ledger,
		Admin:  etcdadmin.New(etcdadmin.Config{Endpoints: t.cluster.EtcdClientURLs(), TLS: t.tls, StateDir: t.layout.State()}),
		Files:  func() (map[string][]byte, error) { return master.BackupFiles(t.layout, t.cluster) },
		Gentle: beGentle(c),
	})
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	return etcdError(f(ctx, t))
}

// openBackups opens the ledger of this master's cluster. The caller closes its client.
func openBackups(l layout.Layout) (backupTool, error) {
	t := backupTool{layout: l}
	var err error
	if t.cluster, err = config.Load(l); err != nil {
		return t, err
	}
	store, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return t, err
	}
	gossip, err := store.ReadGossipKey()
	if err != nil {
		return t, err
	}
	if t.tls, err = masterTLS(l); err != nil {
		return t, err
	}
	t.etcd, err = newEtcdClient(t.cluster.EtcdClientURLs(), t.tls)
	if err != nil {
		return t, err
	}
	if t.ledger, err = ledger.New(t.etcd, gossip, t.cluster.Name); err != nil {
		_ = t.etcd.Close()
	}
	return t, err
}

// keepWhileRestored tells the masters that are still running not to remove the backup called name.
// This machine is about to restore it, and the others need it too. Without a quorum nobody removes
// backups, so it does not matter if etcd does not answer.
func keepWhileRestored(ctx context.Context, l layout.Layout, name string) error {
	t, err := openBackups(l)
	if err != nil {
		return err
	}
	defer t.etcd.Close()
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return t.ledger.Update(ctx, func(s *ledger.State) { s.Restoring = name })
}

// answers returns an error if etcd has no quorum: every write would then hang until the timeout.
func (t backupTool) answers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if _, err := t.etcd.Get(ctx, "/hactl/probe"); err != nil {
		return exitcode.Errorf(exitcode.Unreachable, "etcd has no quorum, or does not answer: %w", err).WithHint("hactl status")
	}
	return nil
}

func (t backupTool) say(format string, args ...any) {
	fmt.Fprintln(t.env.stderr, plain.Text(fmt.Sprintf(format, args...)))
}

// save makes a backup. tried is the time of the last attempt that the agent knew of; nil: a person
// asked for this backup.
func (t backupTool) save(ctx context.Context, to string, tried *time.Time) error {
	// A backup needs 20 MiB, however large the data are. The limit makes the garbage collector run
	// before much garbage piles up on top of that.
	debug.SetMemoryLimit(32 << 20)
	if err := noFolder(to, exitcode.Refused); err != nil {
		return err
	}
	if err := t.answers(ctx); err != nil {
		return err
	}
	if tried == nil { // the agent would take these for the error
		warn(t.env, master.NotBackedUp(t.cluster)...)
	}
	switch {
	case to == "-":
		m, err := t.Write(ctx, t.env.stdout)
		if err == nil {
			t.say("%s at revision %d, %d keys", m.Cluster, m.Revision, m.Keys)
		}
		return err
	case to != "" && !strings.Contains(to, "://"):
		m, err := t.SaveFile(ctx, to)
		if err != nil {
			return err
		}
		fi, err := os.Stat(to)
		if err != nil {
			return err
		}
		return t.saved(job.Result{Name: filepath.Base(to), Size: fi.Size(), Manifest: m, Places: []job.Stored{{Place: to}}})
	case to != "":
		missing := missingFolder(to)
		r, err := t.SaveTo(ctx, to)
		if err != nil {
			return err
		}
		if missing != "" {
			t.say("%s did not exist, and was created", missing)
		}
		return t.saved(r)
	}
	save := t.Save
	if tried != nil {
		save = func(ctx context.Context) (job.Result, error) { return t.SaveDue(ctx, *tried) }
	}
	r, err := save(ctx)
	if errors.Is(err, ledger.ErrBusy) {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("hactl backup ls shows it once it is complete").WithReason(exitcode.BackupBusy)
	}
	if err != nil {
		return err
	}
	for i := range r.Places {
		r.Places[i].Place = placeBelow(t.layout, r.Places[i].Place)
	}
	return t.saved(r)
}

// missingFolder returns the folder that a place names, if it does not exist yet.
func missingFolder(place string) string {
	u, err := url.Parse(place)
	if err != nil || u.Scheme != "dir" {
		return ""
	}
	if exists, err := there(u.Path); exists || err != nil {
		return ""
	}
	return u.Path
}

func (t backupTool) saved(r job.Result) error {
	if t.json {
		r.Warnings = master.NotBackedUp(t.cluster)
		return writeJSON(t.env.stdout, r)
	}
	rows := plain.Rows{{"NAME", "SIZE", "REVISION", "KEYS", "PLACE", "RESULT"}}
	for _, p := range r.Places {
		result := "stored"
		if len(p.Pruned) > 0 {
			result += fmt.Sprintf(", %d old ones removed", len(p.Pruned))
		}
		if p.Unpruned != "" {
			result += "; old ones were not removed: " + p.Unpruned
		}
		if p.Error != "" {
			result = p.Error
		}
		rows.Add(r.Name, etcdBytes(r.Size), r.Manifest.Revision, r.Manifest.Keys, p.Place, result)
		if p.Hint != "" {
			t.say("%s: try: %s", p.Place, p.Hint)
		}
	}
	return plain.Table(t.env.stdout, rows)
}

func (t backupTool) prune(ctx context.Context, c *cli.Context) error {
	if err := t.answers(ctx); err != nil {
		return err
	}
	owner, err := t.ledger.Owner(ctx)
	if err != nil {
		return err
	}
	targets, errs := configuredPlaces(t.cluster, t.layout)
	all := func(dryRun bool) (total int) {
		for i, place := range targets {
			if errs[i] != nil {
				continue
			}
			var names []string
			names, errs[i] = job.Prune(ctx, place, t.cluster.Etcd.Backup, owner, dryRun)
			total += len(names)
			for _, n := range names {
				if dryRun {
					t.say("%s/%s", place, n)
				}
			}
		}
		return total
	}
	total := all(true)
	if total == 0 || c.Bool("dry-run") {
		t.say("%d to remove; nothing was changed", total)
		return errors.Join(errs...)
	}
	if !c.Bool("yes") {
		if ok, err := confirm(t.env, fmt.Sprintf("Remove these %d backups?", total)); err != nil || !ok {
			return err
		}
	}
	t.say("%d removed", all(false))
	return errors.Join(errs...)
}

// key prints the recovery key. Without etcd, which is when somebody needs it, it prints the copy
// that this master has kept.
func (t backupTool) key(ctx context.Context) error {
	lost := t.answers(ctx)
	var key []byte
	var err error
	if lost == nil {
		key, err = job.KeepRecoveryKey(ctx, t.ledger, t.layout)
	} else if key, err = job.ReadRecoveryKey(t.layout); err != nil {
		return exitcode.Errorf(exitcode.Unreachable, "%w; and this master has no copy of the key: %w", lost, err).WithHint("the same command on another master")
	}
	if err != nil {
		return err
	}
	if _, err := t.env.stdout.Write(key); err != nil {
		return err
	}
	t.say("Keep this key somewhere other than the masters: in a password safe, or on paper.")
	t.say("It opens every backup, and with it every secret of the cluster. If the masters are lost, nothing else opens the backups.")
	if lost != nil {
		t.say("etcd does not answer: this is this master's own copy of the key. hactl status will keep asking you to save it.")
		return nil
	}
	return t.ledger.Update(ctx, func(s *ledger.State) {
		if s.KeyTaken.IsZero() {
			s.KeyTaken = time.Now().UTC().Truncate(time.Second)
		}
	})
}
