package apply

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// survivor is a command that has outlived its run, and is still at work on a master.
type survivor struct{ master, goal string }

// survivorSeconds is how long a run waits for survivors. They may be waiting for masters whose commands have ended.
const survivorSeconds = "60"

// goal is equal for two runs if the later run does what the earlier run has left undone. --without is no part of the goal,
// because a run may have to continue without a master.
func (l *lock) goal() string {
	file, _ := json.Marshal(l.Cluster) // it is plain data
	backup := "none"
	if l.Backup != nil {
		backup = "of " + l.Backup.ID
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(file, " %s %s %t", backup, l.Adopt, l.Prune)))
}

// succeed waits for the survivors. A survivor that still runs may have stopped the cluster, so succeed only ends
// that survivor if this run continues the same work.
func (l *lock) succeed(ctx context.Context, survivors []survivor) error {
	running := make(chan string, len(survivors))
	err := each(l.Parallel, survivors, func(s survivor) error {
		fmt.Fprintf(l.Progress, "%s: waiting up to %s s for a command of an interrupted hactl apply\n", s.master, survivorSeconds)
		out, err := l.fleet.machines[s.master].call(ctx, nil, "await_survivor", survivorSeconds)
		if err != nil || len(out) == 0 {
			return fault(s.master, err)
		}
		if s.goal != l.goal() {
			const problem = "a command of an interrupted hactl apply, with another file or other flags, is still at work"
			return fault(s.master, exitcode.Errorf(exitcode.Refused, problem).
				WithHint("wait for it, or repeat that hactl apply; to end it, which may leave the master stopped: kill its hactl there"))
		}
		running <- s.master
		return nil
	})
	if err == nil && len(running) > 0 {
		err = l.askToTakeOver(<-running)
	}
	if err != nil {
		return err
	}
	return each(l.Parallel, survivors, func(s survivor) error {
		_, err := l.fleet.machines[s.master].call(ctx, strings.NewReader(""), "take_over", l.goal())
		return fault(s.master, err)
	})
}

// askToTakeOver needs an answer before a restore, as the plan will, so that a script without --yes does not end a restore.
func (l *lock) askToTakeOver(master string) error {
	ask := l.Caution
	if l.Backup != nil {
		ask = l.Confirm
	}
	yes, err := ask.Ask("The interrupted run is still at work, as on %s. End its commands, and do what is left?", master)
	if err == nil && !yes {
		return exitcode.Errorf(exitcode.Refused, "it was not confirmed, and the interrupted run goes on")
	}
	return err
}
