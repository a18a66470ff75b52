package node

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
)

// task is what the node is doing for one namespace: it copies all its volumes here, or does another job for one of them.
type task struct {
	jobs   []*job
	whole  bool // the jobs are all of the namespace's volumes here that should have copies
	join   joinFunc
	record string // see mirror.Pause
	lanes  lanes
	tell   func(job) // gets each result as soon as there is one
	cancel context.CancelFunc
	took   time.Duration // its copies; 0: it has made none
}

// joinFunc enters the namespace's round. The function that it returns leaves the round.
type joinFunc func(context.Context) (*barrier.Barrier, func(), error)

// lanes limit what the tasks do at once. No task holds one while it waits for other nodes.
type lanes struct{ mirror, upload, check lane }

func newLanes() lanes { return lanes{make(lane, 2), make(lane, 1), make(lane, 1)} }

type lane chan struct{}

func (l lane) run(ctx context.Context, do func(context.Context) error) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		return do(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t *task) restores() bool { return t.jobs[0].Restore != "" }

// run does the jobs, and notes the results in their states.
func (t *task) run(ctx context.Context) (err error) {
	j := t.jobs[0]
	switch s := &j.state; {
	case j.List:
		j.listing, err = j.list(ctx)
		j.listing.Error = text(err)
	case t.restores():
		s.Restored = volumes.Restored{ID: j.Restore}
		err = j.restore(ctx)
		s.Restored.Error, s.Missing = text(err), s.Missing && err != nil
	case j.Expired:
		err = t.lanes.mirror.run(ctx, j.expire)
		s.Expired = err == nil
	default:
		if err = t.save(ctx); errors.Is(err, barrier.ErrOver) {
			return err
		}
		return errors.Join(err, t.maintain(ctx))
	}
	t.report(ctx, j, err)
	return err
}

// maintain does a daily check that is due, unless another task is doing one: the next copies are not to wait for that.
func (t *task) maintain(ctx context.Context) (all error) {
	for _, j := range t.jobs {
		if !j.maintenanceDue() || len(t.lanes.check) > 0 {
			continue
		}
		err := t.lanes.check.run(ctx, j.untilDropped(j.maintain))
		t.report(ctx, j, err)
		all = errors.Join(all, err)
		if !j.maintenanceDue() { // otherwise it had no copy to check
			break
		}
	}
	return all
}

// untilDropped returns do, which then also ends when the volume is no longer this node's.
func (j *job) untilDropped(do func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := j.dropped.Err(); err != nil {
			return err
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(j.dropped, cancel)()
		return do(ctx)
	}
}

// report passes a job's result on, unless the task was called off.
func (t *task) report(ctx context.Context, j *job, err error) {
	if calledOff := errors.Is(ctx.Err(), context.Canceled) || j.dropped.Err() != nil; err == nil || !calledOff {
		j.err = err
		t.tell(*j)
	}
}
