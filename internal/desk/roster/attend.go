package roster

import (
	"context"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
)

// LapseEnv makes a maintenance end by itself once the desk no longer attends it. An older hactl would refuse the flag
// --lapse, but ignores its variable.
const LapseEnv = "HACTL_LAPSE=" + lapse

const lapse, renewEvery = "5m", time.Minute

// Attend renews a machine's maintenance while work runs, which begins it with LapseEnv and ends it. ask runs hactl maintenance
// on a master. If work fails, the machine stays in maintenance for the user, unless a lost connection is the cause.
func Attend(ctx context.Context, machine string, ask func(ctx context.Context, args ...string), work func() error) error {
	renew := func(ctx context.Context, lapse string) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		ask(ctx, "renew", "--lapse="+lapse, machine)
	}
	working, done := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for sleep.For(working, renewEvery) {
			renew(working, lapse)
		}
	})
	err := work()
	done()
	renewing.Wait()
	lost := exitcode.Of(err) == exitcode.Unreachable || exitcode.Of(context.Cause(ctx)) == exitcode.Unreachable
	if err != nil && !lost {
		renew(context.WithoutCancel(ctx), "0")
	}
	return err
}
