package main

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/master"
)

// warmUp is how long a standby that has just filled its caches may need before it can catch up: afterInitialEvents in
// internal/lease/standby. Most steps restart a standby, so without this pause the next would time the rest of that start.
const warmUp = 2 * time.Second

// holder returns the master that holds a singleton's lease, and another one. First it waits until due reports true
// for the lease, but not for ever: a failure does not, either.
func (b *bench) holder(ctx context.Context, name string, due func(lease.Record) bool) (holder, other string, err error) {
	lock, err := b.locks.Lock(name)
	if err != nil {
		return "", "", err
	}
	began := time.Now()
	err = until(ctx, "a holder of "+name, func() error {
		rec, err := lock.Read(ctx)
		if err == nil && (rec.Ended || rec.Holder == "" || (!due(rec) && time.Since(began) < 20*time.Second)) {
			return errors.New("there is none")
		}
		holder = rec.Holder
		return err
	})
	return holder, masters[(slices.Index(masters, holder)+1)%len(masters)], err
}

func now(lease.Record) bool { return true }

// kill records the time from the death of a singleton's program until works returns.
func (b *bench) kill(ctx context.Context, name, program string, works func(context.Context, string) error) error {
	holder, other, err := b.holder(ctx, program, now)
	if err != nil {
		return err
	}
	return b.timed(name, func() error {
		if _, err := b.supervisor(holder).SignalProcess(ctx, program, syscall.SIGKILL); err != nil {
			return err
		}
		return works(ctx, other)
	})
}

func (b *bench) killScheduler(ctx context.Context) error {
	// Two masters take turns, and each stays within its crash budget.
	next := b.killed.Add(singleton.DefaultCrashWindow / singleton.DefaultCrashBudget / 2)
	sleep.For(ctx, max(warmUp, time.Until(next)))
	if err := b.timed(schedulerCalm, func() error { return b.schedules(ctx, masters[0]) }); err != nil {
		return err
	}
	b.killed = time.Now()
	return b.kill(ctx, schedulerKilled, config.KubeScheduler, b.schedules)
}

func (b *bench) killControllers(ctx context.Context) error {
	return b.kill(ctx, controllersKilled, config.KubeControllerManager, b.controls)
}

// silenceScheduler stops all processes of the scheduler's master until a new pod is bound. They are as silent as
// after a power cut, and the next repeat need not wait for their start.
func (b *bench) silenceScheduler(ctx context.Context) error {
	sleep.For(ctx, warmUp)
	short := func(rec lease.Record) bool { return rec.ValidFor > 0 } // as any but a new lease is
	holder, other, err := b.holder(ctx, config.KubeScheduler, short)
	if err != nil {
		return err
	}
	all, err := b.supervisor(holder).Processes(ctx)
	if err != nil {
		return err
	}
	var pids []int
	for _, p := range all {
		if p.Main && !slices.Contains(pids, p.PPID) {
			pids = slices.Insert(pids, 0, p.PPID) // the master's supervisor comes first, or it would act
		}
		pids = append(pids, p.PID)
	}
	signalAll(pids, syscall.SIGSTOP)
	err = b.timed(schedulerPowerCut, func() error { return b.schedules(ctx, other) })
	signalAll(pids, syscall.SIGCONT)
	// A podmaster that has lost a short lease uses none for a day, unless it starts again, as after a power cut.
	return errors.Join(err, b.supervisor(holder).Restart(ctx, master.Podmaster+config.KubeScheduler, true))
}
