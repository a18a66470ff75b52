package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/logs"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/recovery"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

func devCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "dev",
		Usage: "run a whole control plane on this machine, each master on its own loopback address",
		Description: "Each master is a set of processes that run the same binaries, on the same files, as a real one.\n" +
			"Processes are named as in `hactl status`; short names: etcd, apiserver, lb, agent, scheduler, kcm.",
		Subcommands: []*cli.Command{
			devUp(e), devDown(e), devStatus(e), devDashboard(e), devStop(e), devStart(e),
			devSignal(e, "kill", "kill a process (SIGKILL); its supervisor starts it again", syscall.SIGKILL),
			devSignal(e, "pause", "freeze a process (SIGSTOP), as if it hung; the watchdog may restart it", syscall.SIGSTOP),
			devSignal(e, "resume", "continue a paused process (SIGCONT)", syscall.SIGCONT),
			drillCommand(e, dirFlag(e), openDevCluster), eventsCommand(e, dirFlag(e), openDevCluster), devLogs(e), devRecover(e), devSupervise(e),
		},
	}
}

func dirFlag(e *env) cli.Flag {
	return &cli.StringFlag{
		Name: "dir", EnvVars: []string{"HACTL_DEV_DIR"}, TakesFile: true, Value: defaultDevDir(e),
		Usage: "directory of the cluster",
	}
}

func defaultDevDir(e *env) string { return dev.DefaultDir(e.getenv) }

// devDir returns --dir as an absolute path: supervisors outlive this command and its working
// directory.
func devDir(c *cli.Context) (string, error) { return filepath.Abs(c.String("dir")) }

func openDev(c *cli.Context) (*dev.Directory, error) {
	dir, err := devDir(c)
	if err != nil {
		return nil, err
	}
	return dev.Open(dir)
}

func devUp(e *env) *cli.Command {
	return &cli.Command{
		Name:  "up",
		Usage: "start what is missing and wait until everything serves",
		Description: "Run it again to start what has stopped; it changes nothing else.\n" +
			"It returns when everything serves; the processes stay in the background until `hactl dev down`.",
		Flags: append([]cli.Flag{
			dirFlag(e), dryRunFlag(),
			&cli.IntFlag{Name: "masters", Usage: "1, 3 or 5", DefaultText: "3, or as many as the cluster has", EnvVars: []string{"HACTL_DEV_MASTERS"}},
			&cli.StringFlag{Name: "front-door", EnvVars: []string{"HACTL_DEV_FRONT_DOOR"},
				Usage: "`ADDRESS:PORT` of the control-plane endpoint: one more balancer, as a worker would run it (default: 127.0.0.1:6443)"},
			&cli.StringFlag{Name: "network", Usage: "loopback /24 whose .1, .2, … are the masters (default: 127.0.1.0)", EnvVars: []string{"HACTL_DEV_NETWORK"}},
			&cli.StringFlag{Name: "drop-in", TakesFile: true, Usage: "YAML `FILE` merged over the generated configuration"},
			envFile("kube-bin", "directory with Kubernetes' binaries (default: kube next to hactl, or where hactl kube get puts them)"),
			&cli.DurationFlag{Name: "timeout", DefaultText: "3m without progress; 30m to create or restore a cluster",
				Usage: "how long to wait until everything serves"},
		}, devRestoreFlags()...),
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exitcode.Errorf(exitcode.Usage, "dev up takes no argument, got %q", c.Args().First()).WithHint("hactl dev up --help")
			}
			dir, err := devDir(c)
			if err != nil {
				return err
			}
			programs, err := binariesOf(c, e)
			if err != nil {
				return err
			}
			restore, done, err := devRestore(c, e)
			if err != nil {
				return err
			}
			defer done()
			cfg := dev.Config{
				Dir: dir, Masters: c.Int("masters"), Network: c.String("network"), FrontDoor: c.String("front-door"),
				DropIn: c.String("drop-in"), Programs: programs, Timeout: c.Duration("timeout"), Progress: e.stderr,
				Restore: restore,
				Report: func(ctx context.Context, f *dev.Directory) (*status.Report, error) {
					o, err := devCluster(e, f)
					if err != nil {
						return nil, err
					}
					col, err := o.Collector()
					if err != nil {
						return nil, err
					}
					return col.Report(ctx), nil
				},
			}
			if c.Bool("dry-run") {
				return dev.DryUp(c.Context, cfg)
			}
			began := time.Now()
			f, report, err := upAndBump(c.Context, e, cfg)
			if errors.Is(err, context.Canceled) && c.Err() != nil {
				return exitcode.Errorf(exitcode.Failed, "interrupted; the processes that were started have been stopped: %w", err).WithHint("the same command again")
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(e.stderr, "ready after %.1fs\n\n", time.Since(began).Seconds())
			if err := status.Render(e.stdout, report, status.FormatTable); err != nil {
				return err
			}
			kubectl := filepath.Join(programs.KubeBin, "kubectl")
			self := os.Args[0]
			fmt.Fprintf(e.stdout, "\nkubeconfig: %s\ntry:\n  %s --kubeconfig %s get --raw /readyz\n  %s dev %s%s\n",
				f.Kubeconfig(), kubectl, f.Kubeconfig(), self, devFault(f.MasterNames()), dirHint(f, e))
			return nil
		},
	}
}

// devFault returns what to type after `hactl dev` to cause a failure that the cluster survives.
func devFault(masters []string) string {
	if len(masters) == 1 {
		return "kill " + masters[0] + " apiserver"
	}
	return "stop " + masters[1]
}

// dirHint is the --dir that a suggested command needs, if any.
func dirHint(f *dev.Directory, e *env) string {
	if f.Dir == defaultDevDir(e) {
		return ""
	}
	return " --dir " + plain.Word(f.Dir)
}

// binariesOf finds the binaries that the masters run: podmaster beside this hactl, and
// Kubernetes' binaries by --kube-bin or in their usual places.
func binariesOf(c *cli.Context, e *env) (master.Binaries, error) {
	self, err := os.Executable()
	if err != nil {
		return master.Binaries{}, fmt.Errorf("find hactl itself: %w", err)
	}
	p := master.Binaries{Hactl: self, Podmaster: filepath.Join(filepath.Dir(self), "podmaster"), KubeBin: c.String("kube-bin")}
	if p.KubeBin == "" {
		p.KubeBin = local.DevKubeDir(self, e.getenv)
	}
	// A link may be changed to another build while the masters run.
	if real, err := filepath.EvalSymlinks(p.KubeBin); err == nil {
		p.KubeBin = real
	}
	return p, nil
}

func devDown(e *env) *cli.Command {
	return &cli.Command{
		Name:  "down",
		Usage: "stop everything; data is kept unless you say --purge",
		Flags: []cli.Flag{
			dirFlag(e), dryRunFlag(),
			&cli.BoolFlag{Name: "purge", Usage: "delete the directory, too, with its data, scheduled backups and recovery key"},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask before --purge"},
		},
		Action: func(c *cli.Context) error {
			dir, err := devDir(c)
			if err != nil {
				return err
			}
			if c.Bool("dry-run") {
				return dev.DryDown(c.Context, dir, c.Bool("purge"), e.stderr)
			}
			exists, err := there(dir)
			if err != nil {
				return err
			}
			if exists && c.Bool("purge") {
				question := fmt.Sprintf("Delete %s with all its data, the backups that its masters made there, and their copies of the recovery key?", dir)
				ok, err := confirmer(c, e, refuseUnattended)(question)
				if err != nil || !ok {
					return err
				}
			}
			return dev.Down(c.Context, dir, c.Bool("purge"), e.stderr)
		},
	}
}

func devStatus(e *env) *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show the cluster's health and the reasons for it, like `hactl status`",
		Flags: append(statusFlags(), dirFlag(e)),
		Action: func(c *cli.Context) error {
			f, err := openDev(c)
			if err != nil {
				return err
			}
			if err := checkStatusFlags(c); err != nil {
				return err
			}
			cluster, err := devCluster(e, f)
			if err != nil {
				return err
			}
			return runStatus(c, e, cluster)
		},
	}
}

func devDashboard(e *env) *cli.Command {
	return &cli.Command{
		Name:  "dashboard",
		Usage: "serve the status as a web page on this machine, like `hactl dashboard`",
		Flags: []cli.Flag{dirFlag(e), dashboardListenFlag()},
		Action: func(c *cli.Context) error {
			o, err := openDevCluster(c, e)
			if err != nil {
				return err
			}
			return runDashboard(c, e, o)
		},
	}
}

// openDevCluster returns devCluster for the directory that --dir names.
func openDevCluster(c *cli.Context, e *env) (observe.Cluster, error) {
	f, err := openDev(c)
	if err != nil {
		return observe.Cluster{}, err
	}
	return devCluster(e, f)
}

// devCluster selects all masters of a dev directory, to be asked with the certificates of the
// first one that has its files.
func devCluster(e *env, f *dev.Directory) (observe.Cluster, error) {
	names := f.MasterNames()
	l := f.Layout(names[max(0, slices.IndexFunc(names, func(name string) bool {
		has, _ := there(f.Layout(name).ConfigFile())
		return has
	}))])
	cluster, err := config.Load(l)
	if errors.Is(err, fs.ErrNotExist) {
		err = exitcode.Errorf(exitcode.Failed, "no master in %s has its files: %w", f.Dir, err).WithHint("hactl dev up%s", dirHint(f, e))
	}
	o := seenFrom(l, cluster)
	o.Endpoint = f.Info.FrontDoor
	return withDev(e, o), err
}

// withDev adds what is different for a master of hactl dev: all others are on this machine, too,
// and hints name them differently.
func withDev(e *env, o observe.Cluster) observe.Cluster {
	f, _ := devDirectory(o.Layout)
	if f == nil {
		return o
	}
	o.Dev, o.Paused, o.Locals = true, dev.Paused, map[string]layout.Layout{}
	for _, name := range f.MasterNames() {
		o.Locals[name] = f.Layout(name)
	}
	if f.Dir != defaultDevDir(e) {
		o.DevDir = f.Dir
	}
	return o
}

// suggestDev gives the error of a command that found no configuration or no recovery key on this
// machine a hint about the cluster of hactl dev, if one runs here.
func suggestDev(ctx context.Context, e *env, args []string, err error) error {
	var missing *fs.PathError
	if !errors.Is(err, fs.ErrNotExist) || !errors.As(err, &missing) {
		return err
	}
	hint := ""
	switch here := (layout.Layout{}); missing.Path {
	case here.ConfigFile():
	case filepath.Join(here.PKI(), pki.RecoveryKeyFile):
		if coded, ok := errors.AsType[*exitcode.Error](err); ok && coded.Hint != "" {
			hint = coded.Hint + "; "
		}
	default:
		return err
	}
	if root := devRootHint(ctx, e, args); root != "" {
		return exitcode.Errorf(exitcode.Of(err), "%w", err).WithHint("%s%s", hint, root)
	}
	return err
}

// devRootHint says how to use a command with the cluster of hactl dev, if one runs here; otherwise
// it is empty. It has the files of the master that args name, or else of the first one.
func devRootHint(ctx context.Context, e *env, args []string) string {
	f, err := dev.Open(cmp.Or(e.getenv("HACTL_DEV_DIR"), defaultDevDir(e)))
	if err != nil || !f.Runs(ctx) {
		return ""
	}
	names := f.MasterNames()
	master := names[max(0, slices.IndexFunc(names, func(name string) bool { return slices.Contains(args, name) }))]
	return fmt.Sprintf("for the cluster of hactl dev, the same command with --root %s; or hactl dev status%s", plain.Word(f.Layout(master).Root), dirHint(f, e))
}

// devDirectory returns the directory of hactl dev to which a master's files belong, and the master's
// name; nil: they belong to none.
func devDirectory(l layout.Layout) (f *dev.Directory, master string) {
	dir := l.Commands().DevDir
	if dir == "" {
		return nil, ""
	}
	root, _ := filepath.Abs(l.Root) // Commands has done the same
	f, err := dev.Open(dir)
	if err != nil || !slices.Contains(f.MasterNames(), filepath.Base(root)) {
		return nil, ""
	}
	return f, filepath.Base(root)
}

func devLogs(e *env) *cli.Command {
	return &cli.Command{
		Name: "logs", Usage: "print the logs of a master, or of one of its processes", ArgsUsage: "MASTER [PROCESS]",
		Flags: []cli.Flag{
			dirFlag(e),
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "keep printing new lines"},
			&cli.IntFlag{Name: "lines", Aliases: []string{"n"}, Value: 100, Usage: "the last `N` lines of each file; 0: all"},
		},
		Action: func(c *cli.Context) error {
			want := []string{"MASTER"}
			if c.Args().Len() > 1 {
				want = append(want, "PROCESS")
			}
			f, args, err := devArgs(c, want...)
			if err != nil {
				return err
			}
			o := logs.Options{Follow: c.Bool("follow"), Lines: c.Int("lines")}
			if process := c.Args().Get(1); process != "" {
				o.Units = []string{process}
			}
			return f.Logs(c.Context, args[0], o, e.stdout)
		},
	}
}

func devRecover(e *env) *cli.Command {
	return &cli.Command{
		Name:  "recover",
		Usage: "restart the cluster from one master's data when most have lost theirs, like `hactl recover`",
		Flags: append(recoverFlags(), dirFlag(e)),
		Action: func(c *cli.Context) error {
			f, err := openDev(c)
			if err != nil {
				return err
			}
			o, err := devCluster(e, f)
			if err != nil {
				return err
			}
			cfg := recovery.Config{Cluster: o.Config, Layout: o.Layout, Self: filepath.Base(o.Layout.Root), Locals: o.Locals,
				Lost: c.StringSlice("lost"), Balancer: f.EndpointMetrics()}
			self, err := os.Executable()
			if err != nil {
				return err
			}
			wake := func(ctx context.Context) error { return f.Wake(ctx, self, e.stderr) }
			for name, l := range o.Locals {
				if recovery.Begun(l) {
					cfg.Self, cfg.Layout = name, l
					return runRecover(c, e, cfg, wake)
				}
			}
			// All masters are on this machine: the command goes to the one with the newest data.
			if _, found, _ := recovery.Find(c.Context, cfg); found.Newest != "" {
				cfg.Self, cfg.Layout = found.Newest, f.Layout(found.Newest)
			}
			return runRecover(c, e, cfg, wake)
		},
	}
}

// upAndBump is dev.Up, and completes an undo as hactl bootstrap does.
func upAndBump(ctx context.Context, e *env, cfg dev.Config) (*dev.Directory, *status.Report, error) {
	f, report, err := dev.Up(ctx, cfg)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(report.Reasons, func(r status.Reason) bool { return r.Code == status.CodeEtcdRewound })
	if i < 0 {
		return f, report, nil
	}
	limited, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	name := report.Reasons[i].Object
	if err := bumpRevision(limited, e, f.Layout(name), name); err != nil {
		return nil, nil, err
	}
	return dev.Up(ctx, cfg)
}

// devSupervise is what `dev up` starts in the background, once for each host.
func devSupervise(e *env) *cli.Command {
	return &cli.Command{
		Name: "supervise", Hidden: true, Usage: "run one host's processes (started by dev up)",
		Flags: []cli.Flag{rootFlag(), &cli.BoolFlag{Name: "idle", Usage: "start no unit until bootstrap asks for it"}},
		Action: func(c *cli.Context) error {
			return dev.Supervise(c.Context, layoutOf(c), c.Bool("idle"), e.stderr)
		},
	}
}

// devArgs opens the directory and takes exactly the named arguments.
func devArgs(c *cli.Context, names ...string) (*dev.Directory, []string, error) {
	args := c.Args().Slice()
	if len(args) != len(names) {
		dir, _ := devDir(c)
		return nil, nil, exitcode.Errorf(exitcode.Usage, "want %s, got %d arguments", strings.Join(names, " "), len(args)).
			WithHint("%s", dev.Command(dir, c.Command.Name+" "+strings.Join(names, " ")))
	}
	f, err := openDev(c)
	if err != nil {
		return nil, nil, err
	}
	f.DryRun = c.Bool("dry-run")
	return f, args, nil
}
