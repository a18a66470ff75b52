package apply

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// stagedConfig is where a master gets cluster.yaml.
const stagedConfig = scratch + "cluster.yaml"

func (r *run) tasksByMachine() map[string][]plan.Task {
	all := map[string][]plan.Task{}
	for _, t := range r.plan.Tasks() {
		if t.Action != plan.Forget && t.Action != plan.Remove {
			all[t.Machine] = append(all[t.Machine], t)
		}
	}
	return all
}

// prepare gives every machine the files for its tasks, and checks it.
func (r *run) prepare(ctx context.Context) error {
	var sums sync.Map // each package is read once
	tasks := r.tasksByMachine()
	return each(r.Parallel, slices.Sorted(maps.Keys(tasks)), func(name string) error {
		for _, f := range r.files(tasks[name]) {
			if f.SHA256 == "" {
				read, _ := sums.LoadOrStore(f.Path, sync.OnceValues(func() (plan.File, error) { return withChecksum(f) }))
				var err error
				if f, err = read.(func() (plan.File, error))(); err != nil {
					return err
				}
			}
			if err := r.machines[name].upload(ctx, f); err != nil {
				return fault(name, err)
			}
		}
		return fault(name, r.check(ctx, name, tasks[name]))
	})
}

func (r *run) files(tasks []plan.Task) (files []plan.File) {
	for _, t := range tasks {
		for _, p := range t.Packages {
			files = append(files, p.File)
		}
		if files = append(files, t.Images...); t.Action == plan.Restore {
			files = append(files, r.Backup.File)
		}
	}
	return files
}

// later are the checks that depend on what is yet to be installed. The machine's own command runs them.
var later = []string{"Programs", "KubernetesVersion", "KubernetesFlags", "Kubelet", "Runtime", "CNIPlugins"}

// check runs the preflight checks of a machine that is to become a master or a worker, or to get a new
// configuration.
func (r *run) check(ctx context.Context, name string, tasks []plan.Task) error {
	m, hactl, wanted := r.machines[name], "", false
	_, master := r.Cluster.MasterByName(name)
	ignore, empty := []string{"Token"}, r.world.Machines[name].Role == plan.None
	if u := r.world.Upgrade; u != nil && u.UnderWay() { // the masters' versions differ, and change meanwhile
		ignore = append(ignore, later...)
	}
	for _, t := range tasks {
		switch t.Action {
		case plan.Bootstrap, plan.JoinMaster, plan.Reconfigure:
			wanted = true
		case plan.JoinWorker:
			wanted = wanted || empty
		case plan.Restore: // the backup has the files that the configuration names
			wanted, ignore = empty, append(ignore, "Config", "KubernetesFlags")
		default:
		}
		if t.Action == plan.Install || t.Action == plan.UpgradeHactl {
			ignore = append(ignore, later...)
		}
		if i := slices.IndexFunc(t.Packages, func(p plan.Package) bool { return p.Name == plan.Hactl }); i >= 0 {
			hactl = uploaded(t.Packages[i].File)
		}
	}
	oldHactl := master && hactl == "" && slices.ContainsFunc(r.plan.Tasks(), func(t plan.Task) bool { return t.Action == plan.UpgradeHactl })
	if !wanted || oldHactl { // which may not know all of the file
		return nil
	}
	m.say("checking")
	args := []string{"check", hactl, "--worker"}
	if master {
		args = []string{"check", hactl, "-f", stagedConfig, "--name", name}
		if err := m.putConfig(ctx, stagedConfig, r.plan.Check); err != nil {
			return err
		}
	}
	out, err := m.call(ctx, nil, append(args, r.Flags.Preflight...)...)
	var report preflight.Report
	if json.Unmarshal(out, &report) != nil {
		return err
	}
	var faults []error
	for _, f := range report.Findings {
		if f.Level == finding.Error && !slices.Contains(ignore, f.Check) {
			faults = append(faults, fault(name, exitcode.Errorf(exitcode.Unhealthy, "%s: %s", f.Check, f.Problem).
				WithHint("%s; or --ignore-preflight %s", strings.TrimSuffix(f.Fix, "."), f.Check)))
		}
	}
	return errors.Join(faults...)
}

func (m machine) putConfig(ctx context.Context, path string, c *config.Cluster) error {
	text, err := config.BriefWithVersion(c)
	if err != nil {
		return err
	}
	return m.put(ctx, path, "644", append([]byte("# Written by hactl apply, which also replaces it.\n"), text...))
}

// tidy removes the uploads. If that fails, they only take up room.
func (r *run) tidy(ctx context.Context) {
	tasks := r.tasksByMachine()
	_ = each(r.Parallel, slices.Collect(maps.Keys(tasks)), func(name string) (err error) {
		var paths []string
		for _, f := range r.files(tasks[name]) {
			paths = append(paths, uploaded(f))
		}
		if len(paths) > 0 {
			_, err = r.machines[name].call(ctx, nil, append([]string{"tidy"}, paths...)...)
		}
		return err
	})
}
