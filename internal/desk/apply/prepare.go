package apply

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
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

// prepare gives every machine the files for its tasks, checks it, and tries its ports. After a dry run, no
// machine has a file more.
func (r *run) prepare(ctx context.Context) error {
	var (
		sums      sync.Map // each package is read once
		hubsReady sync.WaitGroup
	)
	all := r.inspections()
	ports := r.newPortTrial(all)
	hubsReady.Add(len(ports.hubs))
	defer func() { _ = each(r.Parallel, ports.hubs, func(hub *inspection) error { hub.end(); return nil }) }()
	others := slices.DeleteFunc(slices.Clone(all), func(in *inspection) bool { return slices.Contains(ports.hubs, in) })
	err := each(r.Parallel, slices.Concat(ports.hubs, others), func(in *inspection) error { // the hubs first, since the others wait for them
		isHub := slices.Contains(ports.hubs, in)
		err := r.checkSysctls(ctx, in)
		if err == nil {
			err = r.send(ctx, in, &sums)
		}
		if err == nil {
			err = r.inspect(ctx, in, isHub)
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
func (r *run) inspections() (all []*inspection) {
	tasks := r.tasksByMachine()
	for _, m := range r.Cluster.Machines() {
		if r.plan.Skipped[m.Name] == "" {
			in := &inspection{machine: r.machines[m.Name], of: m, tasks: tasks[m.Name]}
			in.isNew = r.input.Machines[m.Name].Role == plan.None && in.does(plan.Bootstrap, plan.JoinMaster, plan.JoinWorker, plan.Restore)
			all = append(all, in)
		}
	}
	return all
}

// send uploads the files for a machine's tasks.
func (r *run) send(ctx context.Context, in *inspection, sums *sync.Map) (err error) {
	if r.DryRun {
		return nil
	}
	for _, f := range r.files(in.tasks) {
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

func (r *run) files(tasks []plan.Task) (files []plan.File) {
	for _, t := range tasks {
		for _, p := range t.Packages {
			files = append(files, p.File)
		}
		files = append(files, t.Images...)
		if t.Action == plan.Restore {
			files = append(files, r.Backup.File)
		}
	}
	return files
}

func (m machine) putConfig(ctx context.Context, path string, c *config.Cluster) error {
	text, err := config.BriefWithVersion(c)
	if err != nil {
		return err
	}
	return m.put(ctx, path, "644", append([]byte(WrittenBy+"apply, which also replaces it.\n"), text...))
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
