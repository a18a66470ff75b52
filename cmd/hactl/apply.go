package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/status"
)

// overSSH are the flags of apply that make no sense for one master alone.
var overSSH = []string{
	"ssh", "packages", "images", "restore", "identity", "to", "again", "practice", "adopt", "prune", "finalize",
	"keep-kubelets", "refresh", "rejoin", "batch", "parallel", "kubeconfig", "sudo-password-file", "take-over", "recreate",
}

var applyFlagGroups = []flagGroup{
	{"Every day", []string{"config", "packages", "dry-run", "prune", "yes", "verbose"}},
	{"To restore", []string{"restore", "identity", "to", "again", "practice"}},
	{"To upgrade", []string{"finalize", "keep-kubelets", "batch", "canary", "ignore"}},
}

var adoptSteps = map[string]plan.Action{"plan": plan.AdoptPlan, "apply": plan.AdoptApply, "undo": plan.AdoptUndo, "commit": plan.AdoptCommit}

func applyCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "apply",
		Usage: "make the machines what cluster.yaml says, over SSH",
		Description: "Creates the cluster, rolls out a changed file, adds and replaces machines, and upgrades. It checks all machines\n" +
			"before it changes one, and writes a kubeconfig. If it is interrupted, run it again. See docs/apply.md\n" +
			"On a master, without an ssh section, --ssh, --packages or the like, it is hactl bootstrap, for that master alone.\n\n" +
			"Exit codes: 0 done; 2 wrong usage; 3 refused; 4 a check failed, a worker was skipped, or the cluster is down;\n" +
			"5 a master does not answer; 6 an add-on is not ready in time.\n\n" +
			"    hactl apply -f cluster.yaml --packages dist\n" +
			"    hactl apply -f cluster.yaml --packages dist --restore prod.age --identity recovery.key\n" +
			"    hactl apply -f cluster.yaml --packages dist --restore s3://backups/prod --identity recovery.key --to latest",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "config", Aliases: []string{"f"}, EnvVars: []string{"HACTL_CONFIG"}, TakesFile: true,
				Usage: "the cluster's configuration `FILE`; empty: ./cluster.yaml, or on a master its own"},
			envFile("packages", "`DIR` with the .deb or .rpm files to install; empty: the machines have them"),
			envList("images", "import the archive `FILE` on every node; see hactl image bundle (repeatable)"),
			envFile("restore", "bring the cluster back from `BACKUP`, a file or a URL"),
			envFile("identity", "with --restore: the key `FILE` that opens the backup"),
			toFlag("with --restore: restore"),
			envBool("again", "with --restore: also if the cluster already comes from that backup"),
			envBool("practice", "with --restore: make an isolated copy of a running cluster, without its workers, pods, virtual IP and backup destinations"),
			&cli.StringFlag{Name: "adopt", Usage: "take a `STEP` of hactl adopt on a kubeadm cluster: plan, apply, undo or commit; see docs/adopt.md"},
			envBool("prune", "remove the machines, add-ons and add-ons' objects that the file no longer has"),
			&cli.StringSliceFlag{Name: "take-over",
				Usage: "let the file's add-on `NAME` take over existing objects, a Helm release, or an add-on from hactl addon apply (repeatable)"},
			&cli.StringSliceFlag{Name: "recreate", Usage: "let the file's add-on `NAME` delete and create objects in which an immutable field changes; " +
				"a Helm release only creates those that it lacks (repeatable)"},
			envBool("finalize", "end a minor upgrade, after which there is no safe rollback, and upgrade the kubelets"),
			envBool("keep-kubelets", "download no kubelets: nodes keep theirs, unless --packages has a newer one"),
			envString("kube-release-url", "the machines download Kubernetes from the mirror at `URL`; empty: https://dl.k8s.io/release"),
			envBool("refresh", "also bootstrap and join machines on which nothing seems to have changed"),
			&cli.StringSliceFlag{Name: "rejoin",
				Usage: "give worker `NAME` a token although the cluster has its node: it was reinstalled, or its certificate has expired; all: every worker (repeatable)"},
			envList("without", "leave master `NAME` alone, for example because it is down (repeatable)"),
			envInt("batch", 0, "upgrade `N` workers at a time; 0: a tenth of them"),
			envInt("parallel", apply.DefaultParallel, "work on at most `N` machines at a time; new masters always start together"),
			envDuration("canary", time.Minute, "in an upgrade: how long the other masters wait after the first"),
			deleteUnmanagedFlag(),
			forceFlag("accept-outage", "upgrade or remove a node even if pods have no controller, or no other node"),
			envList("ignore", "treat the errors of the pre-upgrade check `NAME` as warnings (repeatable)"),
			ignorePreflightFlag(),
			envBool("allow-even", "accept an even number of masters"),
			envFile("kubeconfig", "write the kubeconfig to `FILE`; empty: ~/.kube/CLUSTER.yaml"),
			envBool("ssh", "on a master: act on all machines, although the file has no ssh section"),
			envDuration("timeout", bootstrapTimeout, "how long bootstrap or join may take on a machine; "+
				"if it is set, also the drain for a node's upgrade, its return, and an add-on, which otherwise have 10m"),
			&cli.BoolFlag{Name: "verbose", Aliases: []string{"v"}, EnvVars: []string{"HACTL_VERBOSE"}, Usage: "print every step of every machine, instead of a summary"},
			dryRunFlag(), jsonFlag("text"), warningsFlag(),
		}, sshFlags()),
		Before: noArguments,
		Action: func(c *cli.Context) error { return runApply(c, e) },
	}
}

func runApply(c *cli.Context, e *env) error {
	file, onMaster := cmp.Or(c.String("config"), "cluster.yaml"), etcddata.MayHaveIntent(e.machine.State()) && ondisk.Exists(e.machine.ConfigFile())
	if onMaster && !c.IsSet("config") {
		file = e.machine.ConfigFile()
	}
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	if !ondisk.Exists(file) {
		return exitcode.Errorf(exitcode.Usage, "%s does not exist", file).WithHint("hactl apply -f FILE; or hactl config init ADDRESS…, which writes one")
	}
	source := contexts.Context{File: file}
	cluster, err := source.Cluster()
	if err != nil {
		return err
	}
	warnOfFields(e, cluster.Exposure())
	logsIn := slices.ContainsFunc(cluster.Machines(), func(m config.Machine) bool { return m.SSH != config.SSH{Host: m.Address} })
	if onMaster && !logsIn && !slices.ContainsFunc(overSSH, c.IsSet) {
		return runBootstrap(c, e, false)
	}
	if c.Bool("practice") {
		cluster = cluster.ForPractice()
	}
	cfg, err := applyConfig(c, e, cluster)
	if err != nil {
		return err
	}
	files := append([]string{file}, source.DropIns()...)
	warnOfFields(e, config.Misread(e.machine, files...)) // the machines get a file without these values
	cfg.NamesVersion = config.NamesVersion(files...)
	if cfg.Files, err = apply.ReadNamedFiles(cluster, filepath.Dir(file)); err != nil {
		return err
	}
	if !c.IsSet("restore") { // the backup has them, and the files may be lost
		if cfg.Addons, err = readAddons(c, cluster, filepath.Dir(file)); err != nil {
			return err
		}
		warnOfFields(e, apply.AddonWarnings(cluster, filepath.Dir(file)))
		cfg.Addons.Incomplete = isCopy(e.machine, file, cluster)
	}
	cfg.Addons.Timeout = addonTimeout
	if c.IsSet("timeout") {
		cfg.Addons.Timeout = c.Duration("timeout")
	}
	if c.IsSet("restore") {
		dir, err := os.MkdirTemp("", "hactl-restore-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if c.IsSet("to") {
			memory := cmp.Or(string(contexts.KnownFor(e.getenv, fmt.Sprint("restore ", file, cluster.IsPractice()))), filepath.Join(dir, "moment.json"))
			cfg.Moment = &apply.Moment{To: c.String("to"), Again: c.Bool("again"), Memory: memory, Progress: e.stderr}
		}
		if cfg.Backup, cfg.Identity, err = apply.ReadBackup(c.Context, c.String("restore"), c.String("identity"), file, dir, cfg.Moment); err != nil {
			return err
		}
	}
	return applyOverSSH(c, e, cfg, file)
}

// isCopy reports whether a file is this master's own, or a file that hactl has written and nobody has added add-ons to.
func isCopy(l layout.Layout, file string, cluster *config.Cluster) bool {
	text, _ := os.ReadFile(file) // the file was read a moment ago
	asWritten := len(cluster.Addons.Own) == 0 && strings.Contains(string(text), apply.WrittenBy)
	return file == l.ConfigFile() || asWritten
}

// addonTimeout leaves time for an add-on's images to be pulled.
const addonTimeout = 10 * time.Minute

func readAddons(c *cli.Context, cluster *config.Cluster, dir string) (apply.Addons, error) {
	for _, flag := range []string{"take-over", "recreate"} {
		for _, name := range c.StringSlice(flag) {
			if !slices.ContainsFunc(cluster.Addons.Own, func(a config.OwnAddon) bool { return a.Name == name }) {
				return apply.Addons{}, exitcode.Errorf(exitcode.Usage, "--%s %s: the file has no add-on of your own with that name", flag, plain.Word(name))
			}
		}
	}
	all, err := apply.ReadAddons(cluster, dir)
	all.TakeOver, all.Recreate = c.StringSlice("take-over"), c.StringSlice("recreate")
	return all, err
}

func workersToRejoin(c *cli.Context, cluster *config.Cluster) (names []string, err error) {
	for _, name := range c.StringSlice("rejoin") {
		if _, listed := cluster.WorkerByName(name); listed {
			names = append(names, name)
			continue
		}
		if name != "all" {
			return nil, exitcode.Errorf(exitcode.Usage, "--rejoin %s: the file has no such worker", plain.Word(name))
		}
		for _, w := range cluster.Workers {
			names = append(names, w.Name)
		}
	}
	return names, nil
}

func applyConfig(c *cli.Context, e *env, cluster *config.Cluster) (cfg apply.Config, err error) {
	usage := func(format string, args ...any) *exitcode.Error {
		return exitcode.Errorf(exitcode.Usage, format, args...)
	}
	without := c.StringSlice("without")
	needsRestore := c.Bool("again") || c.Bool("practice") || c.IsSet("to")
	switch unknown := slices.IndexFunc(without, func(name string) bool { _, ok := cluster.MasterByName(name); return !ok }); {
	case len(cluster.Masters) == 0:
		return cfg, usage("the file lists no masters").WithHint("use masters: instead of discovery:")
	case unknown >= 0:
		return cfg, usage("--without %s: the file has no such master", plain.Word(without[unknown]))
	case !slices.ContainsFunc(cluster.Masters, func(m config.Master) bool { return !m.Spare && !slices.Contains(without, m.Name) }):
		return cfg, usage("--without leaves no master")
	case c.IsSet("restore") != c.IsSet("identity"), needsRestore && !c.IsSet("restore"):
		return cfg, usage("a restore needs both --restore BACKUP and --identity KEY")
	case c.Bool("practice") && c.String("kubeconfig") != "":
		return cfg, usage("--practice does not go with --kubeconfig: the copy gets ~/.kube/%s-practice.yaml", cluster.Name)
	case c.IsSet("adopt") && adoptSteps[c.String("adopt")] == "":
		return cfg, usage("--adopt %s: want plan, apply, undo or commit", plain.Word(c.String("adopt")))
	case c.IsSet("adopt") && slices.ContainsFunc([]string{"restore", "without", "prune", "finalize", "images"}, c.IsSet):
		return cfg, usage("--adopt does not go with --restore, --without, --prune, --finalize or --images")
	case c.Int("batch") < 0:
		return cfg, usage("--batch %d: want at least 1", c.Int("batch"))
	case c.Int("parallel") < 1:
		return cfg, usage("--parallel %d: want at least 1", c.Int("parallel"))
	}
	rejoin, err := workersToRejoin(c, cluster)
	if err != nil {
		return cfg, err
	}
	if err := cluster.CheckMasterCount(); err != nil && !c.Bool("allow-even") {
		return cfg, exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use an odd number of masters, or --allow-even")
	}
	if err := preflight.CheckIgnore(c.StringSlice("ignore-preflight")); err != nil {
		return cfg, usage("--ignore-preflight: %w", err)
	}
	pass := func(names ...string) (args []string) {
		for _, name := range names {
			warnIfForwarded(c, e, name)
			switch flagOf(c.Command.Flags, "--"+name).(type) {
			case *cli.StringSliceFlag:
				for _, v := range c.StringSlice(name) {
					args = append(args, "--"+name+"="+v)
				}
			default:
				if c.IsSet(name) {
					args = append(args, fmt.Sprintf("--%s=%v", name, c.Value(name)))
				}
			}
		}
		return args
	}
	cfg = apply.Config{
		Desired: plan.Desired{
			Cluster: cluster, Without: without, Rejoin: rejoin, Prune: overrides(c, e, "prune"), Finalize: overrides(c, e, "finalize"),
			Refresh: c.Bool("refresh"), Batch: c.Int("batch"), Adopt: adoptSteps[c.String("adopt")], KeepKubelets: c.Bool("keep-kubelets"),
			AnyRuntime: slices.ContainsFunc(c.StringSlice("ignore"), func(name string) bool {
				return strings.EqualFold(name, "Runtimes") || strings.EqualFold(name, "all")
			}),
		},
		DryRun: c.Bool("dry-run"), Parallel: c.Int("parallel"), By: by(), Confirm: confirmer(c, e, refuseUnattended), Progress: e.stderr, Verbose: c.Bool("verbose"),
		Caution: confirmer(c, e, proceedUnattended),
		Flags: apply.Flags{
			Preflight: pass("ignore-preflight"), Bootstrap: pass("allow-even", "timeout", "yes", "reason"), Join: pass("timeout"), Restore: pass("again"),
			Upgrade: pass("reason", "canary"), Ignore: c.StringSlice("ignore"), Drain: pass("delete-unmanaged", "force"), Maintenance: pass("timeout"),
			Adopt: pass("timeout", "reason"), Addon: pass("reason"), ReleaseURL: c.String("kube-release-url"),
		},
	}
	if cfg.Packages, err = apply.ReadPackages(c.String("packages")); err == nil {
		cfg.Images, err = apply.ReadImages(c.Context, c.StringSlice("images"))
	}
	return cfg, err
}

func applyOverSSH(c *cli.Context, e *env, cfg apply.Config, file string) error {
	named := *cfg.Cluster
	if named.IsPractice() { // neither its file nor its entries can be taken for the real cluster's
		named.Name += "-practice"
	}
	usual := kubeconfig.DefaultPath(e.getenv, named.Name)
	access := kubeconfig.Options{Cluster: &named, ClusterFile: file, Getenv: e.getenv, Path: cmp.Or(c.String("kubeconfig"), usual), Warnings: e.stderr}
	if err := kubeconfig.Check(access.Path, named.Name); err != nil {
		return err
	}
	cfg.Kubeconfigs = slices.Compact([]string{access.Path, usual})
	cfg.Forget = func(name string) { contexts.KnownFor(e.getenv, name).Forget() }
	for _, x := range contexts.Naming(e.getenv, file) {
		if id := contexts.KnownFor(e.getenv, x.Name).Identity(); id.Cluster == cfg.Cluster.Name && !cfg.Cluster.IsPractice() {
			cfg.Contexts = append(cfg.Contexts, plan.Context{Name: x.Name, File: x.File, CA: id.CA})
		}
	}
	session, err := openSSH(c, e)
	if err != nil {
		return err
	}
	defer session.Close()
	cfg.Host = func(m config.Machine) remote.Runner { return session.Host(m) }
	cfg.Adapt = applyHints(c, e, cfg.Cluster, file)
	r, err := apply.Run(c.Context, cfg)
	if r.MachinesDone && !cfg.DryRun && r.Lead != "" { // also if an add-on has failed, so that the user can look into it
		err = cmp.Or(err, keepAccess(c.Context, session, r, access))
	}
	return reportApplied(c, e, cfg, r, err)
}

// reportApplied prints the result of a run that has ended with err, and returns the command's error.
func reportApplied(c *cli.Context, e *env, cfg apply.Config, r *apply.Result, err error) error {
	for i, note := range r.Notes {
		r.Notes[i] = cfg.Adapt(note)
	}
	if asJSON(c) {
		err = cmp.Or(err, writeJSON(e.stdout, r))
	} else if err == nil {
		printApplied(e, r)
	} else if r.MachinesDone { // an add-on has failed
		printNotes(e, r)
		printKubeconfig(e, r)
	}
	if skippedOrDown := len(r.Skipped) > len(cfg.Without) || r.Health == status.Down; err == nil && !r.DryRun && skippedOrDown {
		err = exitcode.Errorf(exitcode.Unhealthy, "a worker was skipped, or the cluster is down").WithHint("hactl status; then the same command")
	}
	return adaptError(cfg.Adapt, err)
}

// keepAccess writes the kubeconfig and the context.
func keepAccess(ctx context.Context, s *remote.Session, r *apply.Result, o kubeconfig.Options) error {
	machines := o.Cluster.Machines()
	lead := machines[slices.IndexFunc(machines, func(m config.Machine) bool { return m.Name == r.Lead })]
	var err error
	if o.Admin, err = s.Host(lead).Output(ctx, "hactl", "kubeconfig"); err != nil {
		return fmt.Errorf("get the administrator's kubeconfig: %w", err)
	}
	if _, err := kubeconfig.Write(o); err != nil {
		return err
	}
	r.Kubeconfig = o.Path
	if o.Cluster.IsPractice() {
		r.Notes = append(r.Notes, "this is a practice copy with the real cluster's keys: when you are done, run hactl reset --force on its masters")
		return nil
	}
	if err := contexts.Add(o.Getenv, o.Cluster.Name, o.ClusterFile, false); err != nil {
		r.Notes = append(r.Notes, "no context was added: "+err.Error())
	}
	for _, x := range contexts.Naming(o.Getenv, o.ClusterFile) {
		target := relay.Target{Context: x, Cluster: o.Cluster, Known: contexts.KnownFor(o.Getenv, x.Name)}
		if err := target.Verify(ctx, s.Host(lead), lead.Name); exitcode.Of(err) == exitcode.Refused { // otherwise this or the next command records the CA
			r.Notes = append(r.Notes, fmt.Sprintf("context %s remembers another cluster, and refuses this one; to change that: hactl context add --force %[1]s %s",
				x.Name, plain.Word(x.File)))
		}
	}
	return nil
}

func printNotes(e *env, r *apply.Result) {
	for _, note := range r.Notes {
		fmt.Fprintln(e.stderr, "note:", note)
	}
}

func printApplied(e *env, r *apply.Result) {
	printNotes(e, r)
	switch {
	case len(r.Tasks) == 0 && len(r.Addons) == 0:
		fmt.Fprintf(e.stdout, "%s: nothing to do\n", r.Cluster)
	case r.DryRun:
		fmt.Fprintln(e.stdout, "dry run: nothing was changed")
	}
	fmt.Fprint(e.stdout, r.Config)
	if r.Health == status.Healthy && r.Unready > 0 {
		fmt.Fprintf(e.stdout, "the control plane of %s is healthy, but not all workloads are ready: see the notes\n", r.Cluster)
	} else if r.Health != "" {
		fmt.Fprintf(e.stdout, "%s is %s\n", r.Cluster, r.Health)
	}
	printKubeconfig(e, r)
}

func printKubeconfig(e *env, r *apply.Result) {
	if r.Kubeconfig != "" {
		fmt.Fprintf(e.stdout, "export KUBECONFIG=%s\n", plain.Word(r.Kubeconfig))
	}
}
