package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/bindings"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// Config is what Up needs.
type Config struct {
	Dir       string // the directory; created if missing
	Masters   int    // 1, 3 or 5; default 3, or as in the directory
	Network   string // default 127.0.1.0, or as in the directory
	FrontDoor string // default 127.0.0.1:6443, or as in the directory
	// DropIn is a YAML file that is merged over every master's generated configuration; empty:
	// none, or as in the directory.
	DropIn   string
	Restore  *Restore // the backup for a new directory's cluster; nil: none
	Programs master.Binaries
	Timeout  time.Duration // until everything serves; 0: see stallLimit and setUpLimit
	Progress io.Writer     // gets one line for each step; nil: none
	// Report asks the whole cluster for its status.
	Report func(ctx context.Context, f *Directory) (*status.Report, error)
}

// Up starts what is missing of the cluster in cfg.Dir, and leaves the rest alone. It waits until
// everything serves, and returns the last report. If it fails or ctx ends, it stops what it has
// started.
func Up(ctx context.Context, cfg Config) (_ *Directory, _ *status.Report, err error) {
	cfg.Progress = &lockedWriter{w: cmp.Or(cfg.Progress, io.Discard)}
	cfg.Timeout = max(cfg.Timeout, 0)
	if err := cfg.Programs.Find(ctx); err != nil {
		return nil, nil, err
	}
	f, unlock, err := openOrCreate(cfg)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	if cfg.Restore != nil {
		defer func() {
			if err != nil {
				err = errors.Join(err, f.dropFailedRestore())
			}
		}()
	}

	missing, err := f.filterHosts(ctx, f.Hosts(), false)
	if err != nil {
		return nil, nil, err
	}
	if err := f.checkPorts(missing); err != nil {
		return nil, nil, err
	}
	who, err := f.prepare(ctx, missing, cfg)
	if err != nil {
		return nil, nil, err
	}
	f.warnOfLostData(who, cfg.Progress)
	undo := &started{hosts: missing}
	defer func() {
		if err != nil {
			stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout+lastDrain)
			defer cancel()
			err = errors.Join(err, f.undo(stopCtx, undo, cfg.Progress))
		}
	}()
	setUp := f.setUps(who)
	if err := f.start(ctx, missing, setUp, who.restores, cfg); err != nil {
		return nil, nil, err
	}
	if err := f.startStopped(ctx, undo, cfg.Progress); err != nil {
		return nil, nil, err
	}
	report, err := f.waitReady(ctx, setUp, cfg)
	if err != nil {
		return nil, nil, err
	}
	if err := f.bind(ctx, cfg); err != nil {
		return nil, nil, err
	}
	f.recordAddons(ctx, cfg.Progress)
	return f, report, nil
}

// recordAddons does for masters that only boot what bootstrap does, since the drop-in may have changed.
func (f *Directory) recordAddons(ctx context.Context, progress io.Writer) {
	name := f.MasterNames()[0]
	c, err := config.Load(f.Layout(name))
	if err == nil {
		_, err = converge.RecordAddons(ctx, f.Layout(name), c, name)
	}
	if err != nil {
		fmt.Fprintf(progress, "warning: the add-ons stay as they are: %s\n", plain.Line(err.Error()))
	}
}

// bind creates the role bindings without waiting for an agent, so that the kubeconfig, which gets
// its rights from one of them, works as soon as the cluster is reported ready. If the cluster's
// contents prevent that, it only warns, and the agents go on trying.
func (f *Directory) bind(ctx context.Context, cfg Config) error {
	names := f.MasterNames()
	c, err := config.Load(f.Layout(names[0]))
	if err != nil {
		return err
	}
	for _, name := range names {
		host, err := master.New(c, name, f.Layout(name), cfg.Programs)
		if err != nil {
			return err
		}
		_, err = host.Bind(ctx)
		if obstacle := apiclient.ObstacleOf(err); obstacle != nil {
			fmt.Fprintf(cfg.Progress, "warning: %s\n  next: %s\n", plain.Line(obstacle.Problem()), obstacle.WayOut())
			break
		}
		if err != nil && !errors.Is(err, bindings.ErrNoRight) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return f.writeKubeconfig(c)
}

// started records what an Up started itself.
type started struct {
	hosts []string
	units [][2]string // host, unit
}

// undo stops what an Up started, and nothing else.
func (f *Directory) undo(ctx context.Context, u *started, progress io.Writer) error {
	errs := []error{f.stopHosts(ctx, u.hosts, progress)}
	for _, hu := range u.units {
		errs = append(errs, f.client(hu[0]).Stop(ctx, hu[1]))
	}
	return errors.Join(errs...)
}

// DryUp checks cfg like Up, and reports what Up would start. It changes nothing.
func DryUp(ctx context.Context, cfg Config) error {
	if err := cfg.Programs.Find(ctx); err != nil {
		return err
	}
	want, isNew, err := cfg.wanted()
	if err != nil {
		return err
	}
	f := &Directory{Dir: cfg.Dir, Info: want}
	if isNew {
		fmt.Fprintf(cfg.Progress, "would create a cluster in %s\n", cfg.Dir)
	} else if f, err = openSame(cfg, want); err != nil {
		return err
	}
	stopped, err := f.filterHosts(ctx, f.Hosts(), false)
	if err = errors.Join(err, f.checkPorts(stopped)); err == nil && len(stopped) > 0 {
		fmt.Fprintf(cfg.Progress, "would start %s\n", strings.Join(stopped, ", "))
	}
	return err
}

// wanted returns the Info that cfg asks for. For a new directory it adds the defaults, and checks
// that the ports are free, so that after a refusal the user can choose others.
func (cfg Config) wanted() (want Info, isNew bool, err error) {
	if cfg.DropIn != "" {
		if _, err := os.Stat(cfg.DropIn); err != nil {
			return want, false, exitcode.Errorf(exitcode.Usage, "--drop-in: %w", err)
		}
	}
	want = Info{Format: format, Kube: cfg.Programs.KubeVersion, Masters: cfg.Masters, Network: cfg.Network, FrontDoor: cfg.FrontDoor, Restored: cfg.Restore.info()}
	if ondisk.Exists(infoFile(cfg.Dir)) {
		return want, false, nil
	}
	f := &Directory{Dir: cfg.Dir, Info: want.withDefaults()}
	if err := errors.Join(f.Info.validate(), usable(cfg.Dir)); err != nil {
		return want, true, err
	}
	return f.Info, true, f.checkPorts(f.Hosts())
}

// openSame opens the existing directory, and refuses if its cluster is not the wanted one.
func openSame(cfg Config, want Info) (*Directory, error) {
	f, err := Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	return f, errors.Join(f.sameRestore(cfg.Restore), f.sameAs(want))
}

// openOrCreate returns the directory, locked.
func openOrCreate(cfg Config) (_ *Directory, _ func(), err error) {
	created := !ondisk.Exists(cfg.Dir)
	want, isNew, err := cfg.wanted()
	if err != nil {
		return nil, nil, err
	}
	if isNew {
		if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
			return nil, nil, fmt.Errorf("make dev directory: %w", err)
		}
		if err := os.Chmod(cfg.Dir, 0o700); err != nil { // it may have existed
			return nil, nil, fmt.Errorf("make dev directory: %w", err)
		}
	}
	unlock, err := lock(cfg.Dir)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			unlock()
		}
	}()
	if isNew && !ondisk.Exists(infoFile(cfg.Dir)) { // no other command was faster
		f := &Directory{Dir: cfg.Dir, Info: want, created: created}
		return f, unlock, f.save()
	}
	f, err := openSame(cfg, want)
	if err == nil && want.Kube != "" && want.Kube != f.Info.Kube {
		f.Info.Kube = want.Kube
		err = f.save()
	}
	return f, unlock, err
}

// withDefaults sets the defaults for a new directory.
func (i Info) withDefaults() Info {
	i.Masters = cmp.Or(i.Masters, 3)
	i.Network = cmp.Or(i.Network, "127.0.1.0")
	i.FrontDoor = cmp.Or(i.FrontDoor, "127.0.0.1:6443")
	return i
}

// usable refuses a directory that contains something else. Leftovers of an interrupted up do not
// count.
func usable(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("make dev directory: %w", err)
	}
	for _, e := range entries {
		if e.Name() == "lock" || strings.HasPrefix(e.Name(), ".dev.json.tmp-") {
			continue
		}
		return exitcode.Errorf(exitcode.Refused, "%s is not empty and not a dev directory (it holds %s)", dir, e.Name()).
			WithHint("hactl dev up --dir OTHER")
	}
	return nil
}

// sameAs refuses to change the settings of an existing directory's cluster.
func (f *Directory) sameAs(want Info) error {
	var errs []error
	differs := func(flag, have, want string) {
		if want != "" && want != have {
			errs = append(errs, fmt.Errorf("%s has %s %s, not %s", f.Dir, flag, have, want))
		}
	}
	masters := ""
	if want.Masters != 0 {
		masters = strconv.Itoa(want.Masters)
	}
	differs("--masters", strconv.Itoa(f.Info.Masters), masters)
	differs("--network", f.Info.Network, want.Network)
	differs("--front-door", f.Info.FrontDoor, want.FrontDoor)
	// The repository pins the version, so a directory must be able to follow it.
	if semver.Compare(want.Kube, f.Info.Kube) < 0 || upgrade.CheckStep(f.Info.Kube, want.Kube) != nil {
		differs("Kubernetes", f.Info.Kube, want.Kube)
	}
	if len(errs) == 0 {
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%w", errors.Join(errs...)).
		WithHint("%s, without that flag or its HACTL_DEV_ variable; for a new cluster, another --dir, or first %s   (which deletes this one's data)",
			Command(f.Dir, "up"), Command(f.Dir, "down --purge"))
}

// filterHosts returns the hosts whose supervisors run or, with running false, do not run. err lists
// those that did not respond.
func (f *Directory) filterHosts(ctx context.Context, hosts []string, running bool) (found []string, err error) {
	for _, h := range hosts {
		up, unknown := f.running(ctx, h)
		err = errors.Join(err, unknown)
		if unknown == nil && up == running {
			found = append(found, h)
		}
	}
	return found, err
}

// checkPorts makes sure that no other process uses the ports of the hosts that will be started.
func (f *Directory) checkPorts(hosts []string) error {
	c := f.clusterConfig("")
	if loaded, err := config.Load(f.Layout(f.MasterNames()[0])); err == nil {
		c = loaded // including its drop-in
	}
	var addrs, shared []string
	for _, h := range hosts {
		if h == EndpointHost {
			addrs = append(addrs, f.Info.FrontDoor, f.EndpointMetrics())
			continue
		}
		if m, ok := c.MasterByName(h); ok {
			for _, p := range c.Ports(m) {
				if p.Shared {
					shared = append(shared, p.String())
				} else {
					addrs = append(addrs, p.String())
				}
			}
		}
	}
	return checkFree(addrs, shared)
}

// EndpointMetrics is the address of the endpoint balancer's metrics.
func (f *Directory) EndpointMetrics() string {
	host, _, _ := net.SplitHostPort(f.Info.FrontDoor)
	return net.JoinHostPort(host, strconv.Itoa(config.BalancerMetricsPort))
}

func (f *Directory) endpointPort() int {
	_, port, _ := net.SplitHostPort(f.Info.FrontDoor)
	n, _ := strconv.Atoi(port) // validated when the directory was created
	return n
}

// startStopped starts stopped units on running hosts.
func (f *Directory) startStopped(ctx context.Context, undo *started, progress io.Writer) error {
	for _, h := range f.Hosts() {
		all, err := f.client(h).Units(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", h, err)
		}
		for _, u := range all {
			if u.Active != units.Inactive {
				continue
			}
			fmt.Fprintf(progress, "%s: starting %s, which was stopped\n", h, u.Name)
			undo.units = append(undo.units, [2]string{h, u.Name})
			if err := f.client(h).Start(ctx, u.Name); err != nil {
				return fmt.Errorf("%s: start %s: %w", h, u.Name, err)
			}
		}
	}
	return nil
}
