package apply

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/preflight/probe"
)

// stagedConfig is where a master gets cluster.yaml.
const stagedConfig = scratch + "cluster.yaml"

// checks finds what would make a task fail, before any machine gets more than uploads.
type checks struct {
	*Config
	machines map[string]machine
	found    *findings
	plan     *plan.Plan
	board    *board
	result   *Result
}

// predict returns, for a dry run, the errors with which the real run would be refused.
func (c *checks) predict(ctx context.Context) error {
	c.board.live()
	defer c.board.endLive()
	err := c.prepare(ctx)
	if err != nil {
		c.result.Changed = false
	}
	return errors.Join(err, c.predictRejoins())
}

// predictRejoins returns the errors of the workers that would get no token although they need it.
func (c *checks) predictRejoins() error {
	var faults []error
	for _, t := range c.plan.Tasks() {
		_, worker := c.Cluster.WorkerByName(t.Machine)
		joins := t.Action == plan.JoinWorker || t.Action == plan.UpgradeNode
		lostCertificate := c.found.Machines[t.Machine].Uncertified && c.found.roster.Has(t.Machine)
		mayRejoin := c.Backup != nil || slices.Contains(c.Rejoin, t.Machine)
		if worker && joins && lostCertificate && !mayRejoin {
			faults = append(faults, fault(t.Machine, needsRejoin(t.Machine)))
		}
	}
	return errors.Join(faults...)
}

// prepare gives every machine the files for its tasks, checks it, and tries its ports. After a dry run, no
// machine has a file more.
func (c *checks) prepare(ctx context.Context) (err error) {
	defer func() { c.board.prepared(err) }()
	var (
		sums      sync.Map // each package is read once
		hubsReady sync.WaitGroup
	)
	all := c.inspections()
	ports := c.newPortTrial(all)
	hubsReady.Add(len(ports.hubs))
	defer func() { _ = each(c.Parallel, ports.hubs, func(hub *inspection) error { hub.end(); return nil }) }()
	others := slices.DeleteFunc(slices.Clone(all), func(in *inspection) bool { return slices.Contains(ports.hubs, in) })
	err = each(c.Parallel, slices.Concat(ports.hubs, others), func(in *inspection) error { // the hubs first, since the others wait for them
		isHub := slices.Contains(ports.hubs, in)
		err := c.checkSysctls(ctx, in)
		if err == nil {
			err = c.send(ctx, in, &sums)
		}
		if err == nil {
			err = c.inspect(ctx, in, isHub)
		}
		if isHub {
			ports.connect(ctx, in)
			hubsReady.Done()
			return fault(in.of.Name, err)
		}
		defer in.end()
		if in.isNew && len(ports.hubs) > 0 {
			ports.connect(ctx, in)
			hubsReady.Wait()
			err = errors.Join(err, ports.try(ctx, in, ports.hubs))
		}
		return fault(in.of.Name, err)
	})
	return errors.Join(err, ports.finish(ctx, all))
}

// inspections has the machines that take part, in the order of the file.
func (c *checks) inspections() (all []*inspection) {
	tasks := tasksByMachine(c.plan)
	for _, m := range c.Cluster.Machines() {
		if c.plan.Skipped[m.Name] == "" {
			in := &inspection{machine: c.machines[m.Name], of: m, tasks: tasks[m.Name]}
			in.isNew = c.found.Machines[m.Name].Role == plan.None && in.does(plan.Bootstrap, plan.JoinMaster, plan.JoinWorker, plan.Restore)
			all = append(all, in)
		}
	}
	return all
}

// send uploads the files for a machine's tasks.
func (c *checks) send(ctx context.Context, in *inspection, sums *sync.Map) (err error) {
	if c.DryRun {
		return nil
	}
	for _, f := range c.uploadsFor(in.tasks) {
		if f.SHA256 == "" {
			read, _ := sums.LoadOrStore(f.Path, sync.OnceValues(func() (plan.File, error) { return withChecksum(f) }))
			if f, err = read.(func() (plan.File, error))(); err != nil {
				return err
			}
		}
		if err := in.upload(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

func (m machine) putConfig(ctx context.Context, path string, c *config.Cluster) error {
	text, err := config.BriefWithVersion(c)
	if err != nil {
		return err
	}
	return m.put(ctx, path, "644", append([]byte(WrittenBy+"apply, which also replaces it.\n"), text...))
}

// inspection is the check of one machine. What the check puts there is gone once the check has ended.
type inspection struct {
	machine
	of    config.Machine
	tasks []plan.Task
	isNew bool // it is empty, and is to become a master or a worker

	dir     string        // its temporary directory
	program string        // the hactl that checks: that of a package which is yet to be installed, or its own
	usable  bool          // its address is its own, so that its ports can be tried
	prober  *probe.Client // nil: its hactl cannot try ports
	dialogs []*dialog
}

func (in *inspection) does(actions ...plan.Action) bool {
	return slices.ContainsFunc(in.tasks, func(t plan.Task) bool { return slices.Contains(actions, t.Action) })
}

func (in *inspection) end() {
	for _, d := range slices.Backward(in.dialogs) {
		_ = d.Close() // each also ends with the connection
	}
	in.dialogs = nil
}

// packages returns the package hactl, if the machine is to get one, and those that a first installation must
// find dependencies for.
func (in *inspection) packages() (hactl plan.File, resolve []plan.File) {
	for _, t := range in.tasks {
		for _, p := range t.Packages {
			if p.Name == plan.Hactl {
				hactl = p.File
			}
		}
		if t.Action == plan.Install && slices.ContainsFunc(t.Packages, func(p plan.Package) bool { return p.Name == plan.Node }) {
			for _, p := range t.Packages {
				if p.Name != plan.Kube { // it is large, and has no dependencies
					resolve = append(resolve, p.File)
				}
			}
		}
	}
	return hactl, resolve
}

// inspect checks a machine that is to become a master or a worker, or to get a new configuration. With
// probes, it also prepares a machine that needs no check for trying ports.
func (c *checks) inspect(ctx context.Context, in *inspection, probes bool) error {
	hactl, resolve := in.packages()
	upgradesHactl := slices.ContainsFunc(c.plan.Tasks(), func(t plan.Task) bool { return t.Action == plan.UpgradeHactl })
	oldHactl := in.of.Master && hactl.Path == "" && upgradesHactl // an old hactl may not know all of the file
	getsConfig := in.isNew || in.does(plan.Bootstrap, plan.JoinMaster, plan.Reconfigure)
	runsPreflight := getsConfig && !oldHactl
	probesWithPackage := probes && hactl.Path != ""
	in.program, in.usable = "hactl", true
	if !runsPreflight && len(resolve) == 0 && !probesWithPackage {
		return nil
	}
	in.say("checking")
	if err := c.unpack(ctx, in, hactl, resolve); err != nil {
		in.usable = false
		return err
	}
	var (
		found      []finding.Finding
		err, other error
	)
	if runsPreflight {
		found, err = c.preflight(ctx, in)
		in.usable = err == nil && !slices.Contains(finding.List(found).Errors(), preflight.CheckAddress)
	}
	if len(resolve) > 0 && !c.ignores(preflight.CheckPackages) {
		other = c.resolve(ctx, in, resolve)
	}
	faults := []error{err, other}
	for _, f := range found {
		if f.Level == finding.Error {
			faults = append(faults, refusal(f))
		} else if c.DryRun { // otherwise the machine's own command prints it
			in.say("warning %s: %s\n  try: %s", f.Check, plain.Text(f.Problem), plain.Text(f.Fix))
		}
	}
	return errors.Join(faults...)
}

func refusal(f finding.Finding) error {
	return exitcode.Errorf(exitcode.Unhealthy, "%s: %s", f.Check, plain.Text(f.Problem)).
		WithHint("%s; or --ignore-preflight %s", plain.Text(strings.TrimSuffix(f.Fix, ".")), f.Check)
}

// ignores reports whether --ignore-preflight names a check that apply itself makes.
func (c *checks) ignores(check string) bool {
	return slices.ContainsFunc(c.Flags.Preflight, func(flag string) bool {
		_, name, _ := strings.Cut(flag, "=")
		return strings.EqualFold(name, check) || strings.EqualFold(name, finding.All)
	})
}

// located returns where a machine has a package during its check.
func (c *checks) located(in *inspection, f plan.File) string {
	if c.DryRun {
		return path.Join(in.dir, filepath.Base(f.Path))
	}
	return uploaded(f)
}

// unpack makes the temporary directory, and unpacks hactl there. A dry run has uploaded nothing yet.
func (c *checks) unpack(ctx context.Context, in *inspection, hactl plan.File, packages []plan.File) error {
	if hactl.Path != "" && !slices.Contains(packages, hactl) {
		packages = append([]plan.File{hactl}, packages...)
	}
	parent := "/run"
	if len(packages) > 0 {
		parent = "/usr/lib" // /run is small, and /var and /tmp may be noexec
	}
	d := in.begin(ctx, shell("workspace", parent)...)
	var err error
	if in.dir, err = d.line(); err != nil {
		return err
	}
	in.dialogs = append(in.dialogs, d)
	for _, f := range packages {
		if c.DryRun && err == nil {
			err = in.putFile(ctx, f, c.located(in, f))
		}
	}
	if err == nil && hactl.Path != "" {
		in.program = in.dir + "/usr/libexec/hactl/hactl"
		_, err = in.call(ctx, nil, "unpack", c.located(in, hactl), in.dir)
	}
	return err
}

// later are the checks that depend on what is yet to be installed. The machine's own command runs them.
var later = []string{"Programs", "KubernetesVersion", "KubernetesFlags", "Kubelet", "Runtime", "CNIPlugins"}

// preflight returns the findings of hactl preflight that count before the machine's tasks.
func (c *checks) preflight(ctx context.Context, in *inspection) ([]finding.Finding, error) {
	ignore := []string{"Token"}
	upgrading := c.found.Upgrade != nil && c.found.Upgrade.UnderWay()
	if upgrading || in.does(plan.Install, plan.UpgradeHactl) { // in an upgrade, versions change meanwhile
		ignore = append(ignore, later...)
	}
	if in.does(plan.Restore) { // the backup has the files that the configuration names, and no node may hold up a restore
		ignore = append(ignore, "Config", "KubernetesFlags", "Cgroups", "Memory", "Modules", "Resolver", "Swap")
	}
	file, cluster := in.dir+"/cluster.yaml", c.plan.Check
	args := []string{in.program, "preflight", "-o", "json", "-f", file, "--name", in.of.Name}
	if !in.of.Master {
		args, cluster = append(args, "--worker"), forWorker(cluster, in.of.Name)
	}
	if err := c.filesOf(in.of.Name).putForCheck(ctx, in.machine, c.found.copies[in.of.Name], in.dir, cluster); err != nil {
		return nil, err
	}
	out, err := in.output(ctx, append(args, c.Flags.Preflight...)...)
	var report preflight.Report
	if json.Unmarshal(out, &report) != nil {
		return nil, err
	}
	return slices.DeleteFunc(report.Findings, func(f finding.Finding) bool { return slices.Contains(ignore, f.Check) }), nil
}

// forWorker returns what a worker's checks need of the configuration. The rest is none of a worker's business.
func forWorker(c *config.Cluster, name string) *config.Cluster {
	part := config.DefaultV1()
	w, _ := c.WorkerByName(name)
	part.Name, part.Masters, part.Workers, part.MastersAsNodes, part.Kubernetes = c.Name, c.Masters, []config.Worker{w}, c.MastersAsNodes, c.Kubernetes
	part.Tuning = c.Tuning
	part.Addons = config.Addons{
		Network: c.Addons.Network, KubeProxy: c.Addons.KubeProxy, DNS: c.Addons.DNS, Logging: part.Addons.Logging, Monitoring: part.Addons.Monitoring,
	}
	return part
}

// unresolved is the exit code of resolve.sh if apt or dnf refuses.
const unresolved = 4

// resolve asks apt or dnf whether it could install the packages.
func (c *checks) resolve(ctx context.Context, in *inspection, packages []plan.File) error {
	args := []string{"resolve", in.dir, strconv.FormatBool(c.DryRun)}
	for _, f := range packages {
		args = append(args, c.located(in, f))
	}
	osRelease, err := in.call(ctx, nil, args...)
	if exit := (*remote.ExitError)(nil); errors.As(err, &exit) && exit.Code == unresolved {
		return refusal(preflight.Unresolved(string(osRelease), exit.Stderr))
	}
	return err
}

// checkSysctls refuses a name that a node's kernel does not have. Those of netfilter only appear with their modules.
func (c *checks) checkSysctls(ctx context.Context, in *inspection) error {
	var paths []string
	for _, key := range slices.Sorted(maps.Keys(c.Cluster.TuningOf(in.of.Name).Sysctls)) {
		if path := config.SysctlPath(key); !strings.HasPrefix(path, "net/netfilter/") && !strings.HasPrefix(path, "net/bridge/") {
			paths = append(paths, "/proc/sys/"+path)
		}
	}
	if !c.isNode(in.of) || len(in.tasks) == 0 || len(paths) == 0 {
		return nil
	}
	missing, err := in.output(ctx, append([]string{"sh", "-c", `for p; do test -f "$p" || echo "$p"; done`, "sh"}, paths...)...)
	if err == nil && len(missing) > 0 {
		return exitcode.Errorf(exitcode.Usage, "sysctls: its kernel has no %s", strings.Join(strings.Fields(string(missing)), ", ")).
			WithHint("correct the name, which sysctl -a lists; or load its module at boot")
	}
	return err
}
