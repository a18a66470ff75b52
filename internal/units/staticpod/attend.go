package staticpod

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// Attendant is what the holder of a lease does for a pod, besides running its wrappers.
type Attendant struct {
	Pod Pod
	// Lost is closed when the program must not run any longer.
	Lost <-chan struct{}
	// StartTimeout is how long the pod may have no program, however many wrappers come and go.
	StartTimeout time.Duration
}

// Run calls wrappers, which runs one wrapper after the other until its context ends. When Patience is over,
// Run ends that context, and returns ErrNotStarted, wrapped, unless wrappers has an error.
//
// It kills the program when the lease is lost, and before it returns. The pipe does not do that for a
// wrapper that cannot die, because it waits for a dead disk.
func (a Attendant) Run(ctx context.Context, wrappers func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	returned := make(chan struct{})
	var both sync.WaitGroup
	both.Go(func() {
		select {
		case <-a.Lost:
		case <-returned:
		}
		if pid := a.program(); pid != 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL) // if this fails it has ended
		}
	})
	both.Go(func() {
		for seen := time.Now(); sleep.For(ctx, a.StartTimeout/25); {
			if a.program() != 0 {
				seen = time.Now()
			} else if time.Since(seen) >= a.StartTimeout {
				cancel(fmt.Errorf("%w within %v", ErrNotStarted, a.StartTimeout))
			}
		}
	})
	err := wrappers(ctx)
	close(returned)
	cancel(nil)
	both.Wait()
	if why := context.Cause(ctx); err == nil && errors.Is(why, ErrNotStarted) {
		return why
	}
	return err
}

func (a Attendant) program() int {
	pid, _ := Process(a.Pod.Layout, a.Pod.Name)
	return pid
}
