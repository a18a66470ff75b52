// Package pressure tells whether this machine is too busy to restart a program: kube-apiserver
// needs several seconds of CPU time to start, and meanwhile the other masters must do this
// one's work as well.
package pressure

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/procfs"
)

// overloaded is the CPU pressure at which a slow answer says nothing about the process: the
// percentage of the last ten seconds in which some task waited for a CPU. A busy machine
// has 5 to 40; three control planes and a compiler on two CPUs had 90 and more.
const overloaded = 80

// quietWithin is how long a planned restart waits for a busy machine to become quiet. On a
// machine that is always busy, it could otherwise never happen.
const quietWithin = time.Minute

// CPU returns an error if the machine is overloaded.
func CPU(context.Context) error { return cpu(procfs.DefaultMountPoint) }

func cpu(proc string) error {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return nil // without information, do not hold back
	}
	psi, err := fs.PSIStatsForResource("cpu")
	if err != nil || psi.Some == nil {
		return nil // the kernel has no pressure stall information
	}
	if psi.Some.Avg10 > overloaded {
		return fmt.Errorf("tasks wait for a CPU %.0f %% of the time", psi.Some.Avg10)
	}
	return nil
}

// Postpone returns an error if a restart that has been due since then should wait a little longer,
// because the machine is overloaded. It waits for a minute at most.
func Postpone(ctx context.Context, since time.Time) error {
	return postpone(time.Since(since), CPU(ctx))
}

func postpone(waited time.Duration, busy error) error {
	if waited >= quietWithin {
		return nil
	}
	return busy
}
