package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/recovery"
	"github.com/hactl/hactl/internal/status/collect"
)

func recoverCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "recover",
		Usage: "restart the cluster from one master's data after most masters were lost for good",
		Description: "Shows what data each master has, and which has the newest. On that one, the command makes a new cluster of one\n" +
			"member from everything in its log. The other surviving masters join automatically, and the rest when they come\n" +
			"back. Refused (exit code 3) while a quorum is still possible. The old data are kept. If the command is\n" +
			"interrupted, run it again to continue. See docs/disaster.md\n\n" +
			"With --keep it makes one cluster of two, as hactl status suggests.\n\n" +
			"    hactl recover --dry-run\n" +
			"    hactl recover --lost m1,m2",
		Flags: append(recoverFlags(), rootFlag(), etcdNameFlag()),
		Action: func(c *cli.Context) error {
			l := layoutOf(c)
			cluster, err := config.Load(l)
			if err != nil {
				return err
			}
			self, err := recoverSelf(cluster, c.String("name"), collect.Locals(cluster, l))
			if err != nil {
				return err
			}
			return runRecover(c, e, recovery.Config{Cluster: cluster, Layout: l, Self: self}, nil)
		},
	}
}

// recoverSelf finds out which master this machine is: by name or, if that is empty, by the
// machine's certificate, addresses or host name.
func recoverSelf[T any](cluster *config.Cluster, name string, locals map[string]T) (string, error) {
	if name == "" {
		for self := range locals {
			return self, nil
		}
	}
	m, err := bootstrap.WhoAmI(cluster, name)
	return m.Name, err
}

func recoverFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "lost", EnvVars: []string{"HACTL_LOST"}, Usage: "`MASTERS` that do not answer and are lost for good"},
		&cli.BoolFlag{Name: "use-damaged", EnvVars: []string{"HACTL_USE_DAMAGED"}, Usage: "accept this master's data although it differs from that of other members"},
		&cli.StringFlag{Name: "keep", EnvVars: []string{"HACTL_KEEP_MASTER"}, Usage: "if the masters have different histories: keep that of `MASTER`, and make the others join it"},
		&cli.DurationFlag{Name: "backup-wait", Value: time.Minute, EnvVars: []string{"HACTL_BACKUP_WAIT"}, Usage: "how long the backup before the recovery may take; 0: make none"},
		&cli.DurationFlag{Name: "timeout", Value: 10 * time.Minute, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long"},
		dryRunFlag(), yesFlag(), jsonFlag("table"),
	}
}

// recoverJSON is what `recover -o json` prints: a contract, see docs/backup.md.
type recoverJSON struct {
	Masters []recovery.Master `json:"masters"`
	recovery.Finding
	DryRun    bool                `json:"dryRun,omitempty"`
	Refused   string              `json:"refused,omitempty"`
	Recovered *recovery.Recovered `json:"recovered,omitempty"`
}

// runRecover calls wake, unless it is nil, once it is certain that the cluster is to be recovered.
func runRecover(c *cli.Context, e *env, cfg recovery.Config, wake func(context.Context) error) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	if cfg.Logger, err = logging.New(e.stderr, logging.Config{Level: slog.LevelError.String()}); err != nil {
		return err
	}
	cfg.Lost, cfg.BackupWait, cfg.UseDamaged = c.StringSlice("lost"), c.Duration("backup-wait"), c.Bool("use-damaged")
	cfg.Reached = killAt(e)
	cfg.Say = func(format string, args ...any) { fmt.Fprintln(e.stderr, plain.Text(fmt.Sprintf(format, args...))) }
	if c.IsSet("keep") && !recovery.Begun(cfg.Layout) {
		return recoverKeep(ctx, c, e, cfg, asJSON)
	}
	out := recoverJSON{DryRun: c.Bool("dry-run")}
	if begun := recovery.Begun(cfg.Layout); begun && out.DryRun {
		return exitcode.Errorf(exitcode.Refused, "a recovery was interrupted here, after it had chosen the data").WithHint("run the same command without --dry-run to continue it")
	} else if !begun {
		goOn, err := recoverFound(ctx, c, e, cfg, &out, asJSON)
		if err != nil || !goOn {
			return err
		}
	}
	if wake != nil {
		if err := wake(ctx); err != nil {
			return err
		}
	}
	manager, err := localManager(cfg.Layout, cfg.Cluster)
	if err != nil {
		return err
	}
	defer manager.Close()
	cfg.Manager = manager
	done, err := recovery.Run(ctx, cfg)
	if err != nil {
		return etcdError(err)
	}
	if out.Recovered = &done; asJSON {
		return writeJSON(e.stdout, out)
	}
	cfg.Say("etcd serves on %s, after %.1fs. Its old data are in %s", cfg.Self, done.Took, done.Aside)
	if !cfg.Cluster.Etcd.Uses(config.AutoRebuild) {
		cfg.Say("autoRebuild is off, so the other masters do not join by themselves. hactl status shows the command for each")
		return nil
	}
	if dev, dir := devMaster(cfg.Layout, e); dev != "" {
		cfg.Say("The other masters that still have their files join automatically. For the rest: hactl dev up%s", dir)
		return nil
	}
	cfg.Say("The other masters join automatically as soon as they run. Next: hactl status")
	return nil
}

// recoverFound shows the masters and their data, and reports whether to continue.
func recoverFound(ctx context.Context, c *cli.Context, e *env, cfg recovery.Config, out *recoverJSON, asJSON bool) (bool, error) {
	ms, f, refused := recovery.Find(ctx, cfg)
	refused = devHints(cfg.Layout, e, refused)
	if ms == nil {
		return false, refused
	}
	out.Masters, out.Finding = ms, f
	if refused != nil {
		out.Refused = refused.Error()
	}
	if asJSON && (out.DryRun || refused != nil) {
		if err := writeJSON(e.stdout, out); err != nil {
			return false, err
		}
	} else if !asJSON {
		if err := printHoldings(e.stdout, ms); err != nil {
			return false, err
		}
	}
	if refused != nil {
		return false, refused
	}
	cfg.Say("%s has the newest data. Writes after %s may be lost", f.Newest, f.LostSince.Local().Format(time.DateTime+" MST"))
	if len(cfg.Lost) > 0 {
		cfg.Say("Lost for good, as you say: %s. If they are only unreachable from here, everything written there will be lost", strings.Join(cfg.Lost, ", "))
		cfg.Say("To find out, run hactl status at their consoles")
	}
	if f.Newest != cfg.Self {
		return false, recovery.Elsewhere(cfg, f)
	}
	if out.DryRun {
		cfg.Say("dry run: nothing was changed")
		return false, nil
	}
	if c.Bool("yes") {
		return true, nil
	}
	return confirm(e, recoverQuestion(f, cfg.Lost))
}

// recoverQuestion asks what only the user can know: whether the masters named as lost really are.
func recoverQuestion(f recovery.Finding, named []string) string {
	if len(named) == 0 {
		return fmt.Sprintf("Continue with the data of %s, and without %s?", f.Newest, strings.Join(f.Lost, ", "))
	}
	return fmt.Sprintf("Are these lost for good, and not only unreachable: %s? Continue with the data of %s?", strings.Join(named, ", "), f.Newest)
}

func printHoldings(w io.Writer, ms []recovery.Master) error {
	rows := plain.Rows{{"MASTER", "DATA", "TERM", "INDEX", "REVISION", "LAST WRITE", "PROBLEM"}}
	for _, m := range ms {
		data, written, problem := string(m.State), "", cmp.Or(m.Why, m.Error)
		if !m.Answers {
			data = "no answer"
		}
		if !m.Written.IsZero() {
			written = m.Written.Local().Format(time.DateTime)
		}
		rows.Add(m.Name, data, etcdOrDash(etcdNumber(m.Term)), etcdOrDash(etcdNumber(m.Index)), etcdOrDash(etcdNumber(uint64(m.Revision))),
			etcdOrDash(written), etcdOrDash(problem))
	}
	return plain.Table(w, rows)
}
