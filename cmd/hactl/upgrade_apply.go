package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
)

// upgradeTool is what the commands that read or write the upgrade's record share.
type upgradeTool struct {
	upgrade.Store
	env     *env
	layout  layout.Layout
	cluster *config.Cluster
}

func withUpgrade(c *cli.Context, e *env, f func(context.Context, upgradeTool) error) error {
	if err := noArguments(c); err != nil {
		return err
	}
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	conf, err := masterTLS(l)
	if err != nil {
		return err
	}
	client, err := newEtcdClient(cluster.EtcdClientURLs(), conf)
	if err != nil {
		return err
	}
	defer client.Close()
	return etcdError(f(c.Context, upgradeTool{upgrade.Store{Client: client}, e, l, cluster}))
}

func (t upgradeTool) masters() []string {
	var names []string
	for _, m := range t.cluster.Masters {
		names = append(names, m.Name)
	}
	return names
}

// current is the record, or the zero value if there is none.
func (t upgradeTool) current(ctx context.Context) (upgrade.Record, error) {
	r, err := t.Read(ctx)
	if errors.Is(err, upgrade.ErrNone) {
		return upgrade.Record{}, nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return r, exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status")
	}
	return r, err
}

func upgradeApply(c *cli.Context, e *env) error {
	if err := checkPackageFlag(c); err != nil {
		return err
	}
	window, err := upgrade.ParseWindow(c.String("window"))
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "--window: %w", err).WithHint("hactl upgrade apply --help")
	}
	if c.Duration("canary") < 0 || c.Duration("pause-between") < 0 {
		return exitcode.Errorf(exitcode.Usage, "--canary and --pause-between cannot be less than 0").WithHint("hactl upgrade apply --help")
	}
	return withUpgrade(c, e, func(ctx context.Context, t upgradeTool) error {
		now, err := t.current(ctx)
		if err != nil {
			return err
		}
		if now.UnderWay() {
			if err := t.goOn(ctx, c, now); err != nil {
				return err
			}
			return t.follow(ctx, c.Duration("timeout"))
		}
		if c.Bool("hactl") {
			if err := t.applyHactl(ctx, c, window); err != nil || c.String("from") == "" {
				return err
			}
		}
		if c.String("root") != "" && !c.Bool("dry-run") {
			return exitcode.Errorf(exitcode.Usage, rootNeedsDryRun).WithHint("hactl dev up --kube-bin DIR")
		}
		begun := false
		err = withPrograms(c, func(from string) error {
			p, err := planOf(c, from)
			if err != nil {
				return err
			}
			if err := errors.Join(p.Table(e.stderr), p.Err()); err != nil || c.Bool("dry-run") || len(p.Steps) == 0 {
				return err
			}
			begun = true
			return t.begin(ctx, paced(*p.Record, c, window), from)
		})
		if err != nil || !begun {
			return err
		}
		return t.follow(ctx, c.Duration("timeout"))
	})
}

// paced returns r with the pauses and the window that the user chose.
func paced(r upgrade.Record, c *cli.Context, window upgrade.Window) upgrade.Record {
	r.Canary, r.Between, r.Window = upgrade.In(c.Duration("canary")), upgrade.In(c.Duration("pause-between")), window
	return r
}

// begin stores the programs where the other masters fetch them, and then writes the record to
// etcd.
func (t upgradeTool) begin(ctx context.Context, r upgrade.Record, from string) error {
	dir := t.cluster.Kubernetes.BinDir
	store, err := programStore(t.env, dir)
	if err != nil {
		return err
	}
	kept := binaries.Kept(dir, r.To)
	if from != kept {
		if _, err := store.Get(ctx, binaries.Order{From: from, To: kept}); err != nil {
			return err
		}
	}
	if r.Sums, err = binaries.Sums(kept); err != nil {
		return err
	}
	return t.write(ctx, r)
}

// write writes a new upgrade's record to etcd, unless another upgrade has begun in the meantime.
func (t upgradeTool) write(ctx context.Context, r upgrade.Record) error {
	r.By, r.Began = by(), time.Now().UTC()
	_, err := t.Change(ctx, func(now *upgrade.Record) error {
		if now.UnderWay() {
			return exitcode.Errorf(exitcode.Refused, "%s started an upgrade to %s in the meantime", now.By, now.To).WithHint("hactl upgrade status")
		}
		*now = r
		return nil
	})
	return err
}

func programStore(e *env, dir string) (*binaries.Store, error) {
	return binaries.New(binaries.Config{Name: "hactl", Cache: dir, Stderr: e.stderr, Getenv: e.getenv})
}

// goOn continues an upgrade that was paused or has failed.
func (t upgradeTool) goOn(ctx context.Context, c *cli.Context, now upgrade.Record) error {
	if c.Bool("hactl") && now.Program != upgrade.ProgramHactl || c.String("from") != "" && now.Program == upgrade.ProgramHactl && !c.Bool("hactl") {
		return exitcode.Errorf(exitcode.Refused, "an upgrade of %s to %s is in progress", now.Of(), now.To).
			WithHint("hactl upgrade apply without arguments continues it; hactl upgrade rollback undoes it")
	}
	if c.String("from") != "" && now.Program == "" {
		err := withPrograms(c, func(from string) error {
			if version := binaries.Look(ctx, from).Version(); version != now.To {
				return exitcode.Errorf(exitcode.Refused, "an upgrade to %s is in progress, but %s has %s", now.To, c.String("from"), dash(version)).
					WithHint("hactl upgrade apply continues it, hactl upgrade rollback undoes it")
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if c.Bool("dry-run") {
		return exitcode.Errorf(exitcode.Refused, "an upgrade to %s is in progress", now.To).WithHint("hactl upgrade status")
	}
	if now.Paused != nil || now.Failed != nil {
		fmt.Fprintf(t.env.stderr, "continuing the upgrade from %s to %s\n", now.From, now.To)
	}
	_, err := t.Change(ctx, func(r *upgrade.Record) error {
		r.Resume(t.masters(), time.Now().UTC())
		return nil
	})
	return err
}

func upgradePause(c *cli.Context, e *env) error {
	return withUpgrade(c, e, func(ctx context.Context, t upgradeTool) error {
		r, err := t.pause(ctx)
		if err != nil {
			return err
		}
		if d := r.Doing; d != nil {
			fmt.Fprintf(e.stderr, "%s finishes its part (%s); ", d.Master, d.Part)
		}
		fmt.Fprintln(e.stderr, "no other master starts. hactl upgrade apply continues")
		return nil
	})
}

func (t upgradeTool) pause(ctx context.Context) (upgrade.Record, error) {
	return t.Change(ctx, func(r *upgrade.Record) error {
		if !r.UnderWay() {
			return exitcode.Errorf(exitcode.Refused, "no upgrade is in progress").WithHint("hactl upgrade status")
		}
		if r.Paused == nil {
			r.Paused = &upgrade.Pause{By: by(), At: time.Now().UTC()}
		}
		return nil
	})
}

func upgradeRollback(c *cli.Context, e *env) error {
	return withUpgrade(c, e, func(ctx context.Context, t upgradeTool) error {
		now, err := t.current(ctx)
		switch {
		case err != nil:
			return err
		case now.Format == 0:
			return exitcode.Errorf(exitcode.Refused, "there is no upgrade to undo").WithHint("hactl upgrade plan --from FOLDER")
		case now.WayBack && now.UnderWay():
			return exitcode.Errorf(exitcode.Refused, "the rollback to %s is in progress", now.To).WithHint("hactl upgrade apply continues it")
		case now.WayBack:
			return exitcode.Errorf(exitcode.Refused, "the last upgrade has already been undone").WithHint("hactl upgrade plan --from FOLDER")
		}
		if now.OneWay && !now.UnderWay() {
			return exitcode.Errorf(exitcode.Refused, "hactl %s cannot be rolled back: once all masters ran it, its etcd converted the data", now.To).
				WithHint("hactl restore FROM, with the programs of %s and a backup from before the upgrade", now.From)
		}
		fmt.Fprintf(e.stderr, "rolling back %s from %s to %s\n", now.Of(), now.To, now.From)
		if err := t.checkRollback(ctx, now, c.StringSlice("ignore")); err != nil || c.Bool("dry-run") {
			return err
		}
		if !c.Bool("yes") {
			if yes, err := confirm(e, "Roll all masters back to "+now.From+"?"); err != nil || !yes {
				return err
			}
		}
		if err := t.turnBack(ctx); err != nil {
			return err
		}
		return t.follow(ctx, c.Duration("timeout"))
	})
}

// checkRollback prints what speaks against undoing the upgrade r, and returns an error if that
// prevents it.
func (t upgradeTool) checkRollback(ctx context.Context, r upgrade.Record, ignore []string) error {
	if err := plan.CheckIgnore(ignore); err != nil {
		return exitcode.Errorf(exitcode.Usage, "--ignore: %w", err).WithHint("hactl upgrade rollback --help")
	}
	if r.Program == upgrade.ProgramHactl {
		return nil
	}
	found := plan.Rollback(ctx, t.layout, r.From, ignore)
	fmt.Fprint(t.env.stderr, found.String())
	if failed := found.Errors(); len(failed) > 0 {
		return exitcode.Errorf(exitcode.Unhealthy, "%s should not be rolled back now", t.cluster.Name).
			WithHint("follow the advice above, or insist with --ignore %s", strings.Join(failed, ","))
	}
	return nil
}

// turnBack starts the rollback once no master is in the middle of a part.
func (t upgradeTool) turnBack(ctx context.Context) error {
	report, err := api.ClusterReport(ctx, t.cluster, t.layout)
	if err != nil {
		return err
	}
	waiting := ""
	for {
		r, err := t.Change(ctx, func(r *upgrade.Record) (err error) {
			if r.UnderWay() && r.Paused == nil { // no other master starts
				r.Paused = &upgrade.Pause{By: by(), At: time.Now().UTC()}
			}
			if r.Doing != nil {
				return nil
			}
			*r, err = r.Back(by(), time.Now().UTC(), rollout.Down(report)...)
			return err
		})
		if err != nil || r.Doing == nil {
			return err
		}
		if waiting != r.Doing.Master {
			waiting = r.Doing.Master
			fmt.Fprintf(t.env.stderr, "waiting for %s to finish its part; %s: hactl upgrade apply then continues without it\n", waiting, report.TakeOut(waiting))
		}
		if err := pauseFor(ctx, time.Second); err != nil {
			return err
		}
	}
}

// pauseFor returns an error if ctx ends first.
func pauseFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// agentStarts is how long a master's agent may take to start its turn.
const agentStarts = 30 * time.Second

// follow shows the upgrade's progress until it ends, or for limit. 0: no limit.
func (t upgradeTool) follow(ctx context.Context, limit time.Duration) error {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	began, told := time.Now(), ""
	next, since := upgrade.Next{}, began // what is next, and since when
	for {
		r, err := t.Read(ctx)
		text := ""
		switch {
		case err != nil && ctx.Err() == nil:
			text = "etcd does not answer at the moment: " + err.Error()
		case err == nil:
			if now := upgrade.Decide(r, time.Now()); now != next {
				next, since = now, time.Now()
			}
			text = sayNext(r, time.Now())
			if next.Do == upgrade.Work && r.Doing == nil && time.Since(since) > agentStarts {
				text = fmt.Sprintf("%[1]s has not started its turn: is its agent running? See hactl status; if it is lost for good: "+
					"hactl etcd member remove %[1]s, then remove it from cluster.yaml on the others, and hactl upgrade apply continues without it", next.Master)
			}
		}
		if text != told && text != "" {
			told = text
			fmt.Fprintf(t.env.stderr, "%6.1fs  %s\n", time.Since(began).Seconds(), plain.Text(text))
		}
		if err == nil {
			if done, err := outcome(r); done {
				return err
			}
		}
		if err := pauseFor(ctx, time.Second); err != nil {
			fmt.Fprintln(t.env.stderr, "the upgrade continues without this command: hactl upgrade status")
			return err
		}
	}
}

// sayNext describes in one line what happens now.
func sayNext(r upgrade.Record, now time.Time) string {
	next := upgrade.Decide(r, now)
	switch next.Do {
	case upgrade.Work:
		return fmt.Sprintf("%s: %s; %d of %d parts are left", next.Master, partInWords(next.Part, r.To), len(r.Steps()), r.Parts())
	case upgrade.Wait:
		return fmt.Sprintf("%s waits until %s: %s", next.Master, next.Until.UTC().Format("Mon 15:04:05 UTC"), next.Why)
	default:
		return next.Why
	}
}

func partInWords(part upgrade.Part, to string) string {
	switch part {
	case upgrade.Programs:
		return "fetches the programs of " + to
	case upgrade.APIServer:
		return "upgrades kube-apiserver to " + to
	case upgrade.Hactl:
		return "upgrades hactl, and etcd with it, to " + to
	default:
		return "upgrades kube-controller-manager and kube-scheduler to " + to
	}
}

// outcome reports whether an upgrade has ended or stopped, and how.
func outcome(r upgrade.Record) (done bool, err error) {
	onward := "once the cause is gone, hactl upgrade apply continues"
	if !r.WayBack {
		onward += "; hactl upgrade rollback undoes everything"
	}
	switch f := r.Failed; {
	case !r.Ended.IsZero():
		return true, nil
	case r.Doing != nil:
		return false, nil
	case f != nil && f.Back:
		return true, exitcode.Errorf(exitcode.Failed, "%s: %s: %s. It runs as before, and no other master starts", f.Master, f.Part, f.Why).WithHint("%s", onward)
	case f != nil:
		return true, exitcode.Errorf(exitcode.Failed, "%s: %s: %s. Rolling it back failed, too: %s", f.Master, f.Part, f.Why, f.NotBack).
			WithHint("journalctl -u hactl-upgrade -u kube-apiserver there; %s", onward)
	case r.Paused != nil:
		return true, exitcode.Errorf(exitcode.Refused, "%s paused the upgrade", r.Paused.By).WithHint("hactl upgrade apply continues")
	}
	return false, nil
}

// upgradeReport is `upgrade status -o json`: a contract, see docs/upgrade.md.
type upgradeReport struct {
	Cluster string          `json:"cluster"`
	Upgrade *upgrade.Record `json:"upgrade"` // null: there was none
	Next    *upgrade.Next   `json:"next"`
}

func upgradeStatus(c *cli.Context, e *env) error {
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	return withUpgrade(c, e, func(ctx context.Context, t upgradeTool) error {
		r, err := t.current(ctx)
		if err != nil {
			return err
		}
		report := upgradeReport{Cluster: t.cluster.Name}
		if r.Format != 0 {
			next := upgrade.Decide(r, time.Now())
			report.Upgrade, report.Next = &r, &next
		}
		if asJSON {
			err = writeJSON(e.stdout, report)
		} else {
			err = printUpgrade(e, report)
		}
		if _, stopped := outcome(r); err == nil && stopped != nil && r.Format != 0 {
			err = &exitcode.Error{Code: exitcode.Unhealthy, Err: errQuiet{}}
		}
		return err
	})
}

func printUpgrade(e *env, report upgradeReport) error {
	r := report.Upgrade
	if r == nil {
		fmt.Fprintf(e.stdout, "%s: there was no upgrade\n", plain.Text(report.Cluster))
		return nil
	}
	what := "upgrade"
	if r.WayBack {
		what = "rollback"
	}
	fmt.Fprintf(e.stdout, "%s: %s from %s %s to %s, started %s by %s\n", plain.Text(report.Cluster), what, r.Of(), plain.Text(r.From), plain.Text(r.To),
		r.Began.UTC().Format("2006-01-02 15:04 UTC"), plain.Text(r.By))
	fmt.Fprintln(e.stdout, plain.Text(sayNext(*r, time.Now())))
	fmt.Fprintln(e.stdout)
	rows := plain.Rows{{"MASTER", "PROGRAMS", "KUBE-APISERVER", "CONTROLLERS"}}
	if r.Program == upgrade.ProgramHactl {
		rows = plain.Rows{{"MASTER", "PROGRAMS", "HACTL"}}
	}
	for _, m := range r.Masters {
		if r.Program == upgrade.ProgramHactl {
			rows.Add(m.Name, m.Ready, m.Hactl)
			continue
		}
		rows.Add(m.Name, m.Ready, m.APIServer, m.Controllers)
	}
	return plain.Table(e.stdout, rows)
}
