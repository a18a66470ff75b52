package apply

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
)

// stages carries out the plan.
type stages struct {
	*Config
	machines map[string]machine
	found    *findings
	lead     *leadMaster
	plan     *plan.Plan
	tasks    *tasks
	board    *board
	result   *Result

	failures error // those that have not stopped the run: of optional stages, and of the clean-up
}

func (s *stages) bringCopies(ctx context.Context) error { return s.withCopies(ctx, NamedFiles.bring) }

// runAll only returns an error if a stage fails that is not optional.
func (s *stages) runAll(ctx context.Context) error {
	for _, stage := range s.plan.Stages {
		err := s.run(ctx, stage)
		if err != nil && !stage.Optional {
			return errors.Join(s.failures, err)
		}
		s.failures = errors.Join(s.failures, err)
	}
	return nil
}

// errOthersFailed ends the tasks that would wait for a task that has failed.
var errOthersFailed = errors.New("stopped, because another master has failed")

func (s *stages) run(ctx context.Context, stage plan.Stage) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer s.board.stageEnded()
	if err := s.tasks.admit(ctx, stage); err != nil {
		return err
	}
	if slices.ContainsFunc(stage.Tasks, func(t plan.Task) bool { return t.Action == plan.Bootstrap || t.Action == plan.Restore }) {
		for _, name := range s.plan.Reassigned { // not later, or they would keep an interrupted run from continuing
			s.Forget(name)
		}
		if err := s.Moment.begin(!s.found.hasCluster()); err != nil {
			return err
		}
	}
	parallel := s.Parallel
	if stage.Together {
		parallel = len(stage.Tasks)
	}
	err := each(parallel, stage.Tasks, func(t plan.Task) error {
		finish := s.result.begin(t)
		s.machines[t.Machine].say("%s", t.About)
		err := s.tasks.do(ctx, t)
		s.board.finished(t, err, ctx.Err() != nil)
		finish(err)
		if errors.Is(err, errOthersFailed) {
			return nil
		} else if err != nil && stage.Together && !errors.Is(err, remote.ErrUnreachable) { // else the command goes on, and needs the others
			cancel(errOthersFailed)
		}
		return fault(t.Machine, err)
	})
	if err == nil && len(stage.Tasks) > 0 && stage.Tasks[0].Action == plan.Restore { // the backup has an old join token
		err = fault(s.lead.name, s.lead.quiet().do(ctx, "token", "rotate", "--yes", "--timeout", "2m")) // all pods are starting
	}
	return err
}

// cleanUp removes the uploads, and the copies that no setting names any more.
func (s *stages) cleanUp(ctx context.Context) error {
	s.tidy(ctx)
	s.failures = errors.Join(s.failures, s.withCopies(ctx, NamedFiles.removeOthers))
	return nil
}

// tidy removes the uploads. If that fails, they only take up room.
func (s *stages) tidy(ctx context.Context) {
	tasks := tasksByMachine(s.plan)
	_ = each(s.Parallel, slices.Collect(maps.Keys(tasks)), func(name string) (err error) {
		var paths []string
		for _, f := range s.uploadsFor(tasks[name]) {
			paths = append(paths, uploaded(f))
		}
		if len(paths) > 0 {
			_, err = s.machines[name].call(ctx, nil, append([]string{"tidy"}, paths...)...)
		}
		return err
	})
}

// withCopies calls do for each machine that has a task.
func (s *stages) withCopies(ctx context.Context, do func(NamedFiles, context.Context, machine, checksums) error) error {
	return each(s.Parallel, slices.Sorted(maps.Keys(tasksByMachine(s.plan))), func(name string) error {
		return fault(name, do(s.filesOf(name), ctx, s.machines[name], s.found.copies[name]))
	})
}

func tasksByMachine(p *plan.Plan) map[string][]plan.Task {
	all := map[string][]plan.Task{}
	for _, t := range p.Tasks() {
		if t.Action != plan.Forget && t.Action != plan.Remove {
			all[t.Machine] = append(all[t.Machine], t)
		}
	}
	return all
}
