package apply

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/preflight/probe"
)

// inspection is the check of one machine. What it puts there is gone once it has ended.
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
// probes, it also prepares one that needs no check for trying ports.
func (r *run) inspect(ctx context.Context, in *inspection, probes bool) error {
	hactl, resolve := in.packages()
	oldHactl := in.of.Master && hactl.Path == "" && slices.ContainsFunc(r.plan.Tasks(), func(t plan.Task) bool { return t.Action == plan.UpgradeHactl })
	checks := (in.isNew || in.does(plan.Bootstrap, plan.JoinMaster, plan.Reconfigure)) && !oldHactl // which may not know all of the file
	in.program, in.usable = "hactl", true
	if !checks && len(resolve) == 0 && (!probes || hactl.Path == "") {
		return nil
	}
	in.say("checking")
	if err := r.unpack(ctx, in, hactl, resolve); err != nil {
		in.usable = false
		return err
	}
	var (
		found      []finding.Finding
		err, other error
	)
	if checks {
		found, err = r.preflight(ctx, in)
		in.usable = err == nil && !slices.Contains(finding.List(found).Errors(), preflight.CheckAddress)
	}
	if len(resolve) > 0 && !r.ignores(preflight.CheckPackages) {
		other = r.resolve(ctx, in, resolve)
	}
	faults := []error{err, other}
	for _, f := range found {
		if f.Level == finding.Error {
			faults = append(faults, refusal(f))
		} else if r.DryRun { // otherwise the machine's own command prints it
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
func (r *run) ignores(check string) bool {
	return slices.ContainsFunc(r.Flags.Preflight, func(flag string) bool {
		_, name, _ := strings.Cut(flag, "=")
		return strings.EqualFold(name, check) || strings.EqualFold(name, finding.All)
	})
}

// located returns where a machine has a package during its check.
func (r *run) located(in *inspection, f plan.File) string {
	if r.DryRun {
		return path.Join(in.dir, filepath.Base(f.Path))
	}
	return uploaded(f)
}

// unpack makes the temporary directory, and unpacks hactl there. A dry run has uploaded nothing yet.
func (r *run) unpack(ctx context.Context, in *inspection, hactl plan.File, packages []plan.File) error {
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
		if r.DryRun && err == nil {
			err = in.putFile(ctx, f, r.located(in, f))
		}
	}
	if err == nil && hactl.Path != "" {
		in.program = in.dir + "/usr/libexec/hactl/hactl"
		_, err = in.call(ctx, nil, "unpack", r.located(in, hactl), in.dir)
	}
	return err
}

// later are the checks that depend on what is yet to be installed. The machine's own command runs them.
var later = []string{"Programs", "KubernetesVersion", "KubernetesFlags", "Kubelet", "Runtime", "CNIPlugins"}

// preflight returns the findings of hactl preflight that count before the machine's tasks.
func (r *run) preflight(ctx context.Context, in *inspection) ([]finding.Finding, error) {
	ignore := []string{"Token"}
	if u := r.input.Upgrade; u != nil && u.UnderWay() || in.does(plan.Install, plan.UpgradeHactl) { // in an upgrade, versions change meanwhile
		ignore = append(ignore, later...)
	}
	if in.does(plan.Restore) { // the backup has the files that the configuration names, and no node may hold up a restore
		ignore = append(ignore, "Config", "KubernetesFlags", "Cgroups", "Memory", "Modules", "Resolver", "Swap")
	}
	file, c := in.dir+"/cluster.yaml", r.plan.Check
	args := []string{in.program, "preflight", "-o", "json", "-f", file, "--name", in.of.Name}
	if !in.of.Master {
		args, c = append(args, "--worker"), forWorker(c, in.of.Name)
	}
	if err := r.filesOf(in.of.Name).putForCheck(ctx, in.machine, r.copies[in.of.Name], in.dir, c); err != nil {
		return nil, err
	}
	out, err := in.output(ctx, append(args, r.Flags.Preflight...)...)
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
	part.Addons = config.Addons{Network: c.Addons.Network, KubeProxy: c.Addons.KubeProxy, DNS: c.Addons.DNS, Logging: part.Addons.Logging, Monitoring: part.Addons.Monitoring}
	return part
}

// unresolved is the exit code of resolve.sh if apt or dnf refuses.
const unresolved = 4

// resolve asks apt or dnf whether it could install the packages.
func (r *run) resolve(ctx context.Context, in *inspection, packages []plan.File) error {
	args := []string{"resolve", in.dir, strconv.FormatBool(r.DryRun)}
	for _, f := range packages {
		args = append(args, r.located(in, f))
	}
	osRelease, err := in.call(ctx, nil, args...)
	if exit := (*remote.ExitError)(nil); errors.As(err, &exit) && exit.Code == unresolved {
		return refusal(preflight.Unresolved(string(osRelease), exit.Stderr))
	}
	return err
}
