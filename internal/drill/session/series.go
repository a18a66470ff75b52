package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/status"
)

// series causes one failure after another, as long as the cluster is healthy again after each, and has lost
// nothing.
func (d session) series(ctx context.Context) ([]*drill.Report, error) {
	command := "hactl"
	if d.Cluster.Dev {
		command = "hactl dev"
	}
	fmt.Fprintf(d.Progress, "to repeat this series later: %s drill run random --seed %d\n", command, d.Seed)
	var all []*drill.Report
	var failed error
	draw := drill.NewDraw(d.Seed)
	for end := time.Now().Add(d.Lasts); failed == nil && time.Now().Before(end); {
		before := d.healthy(ctx)
		f, on, lasts, err := draw.Next(before, d.here)
		if err != nil {
			failed = err
			break
		}
		r, err := d.run(ctx, f, on, lasts, before)
		var refused *api.Error
		switch {
		case r != nil:
			all = append(all, r)
			fmt.Fprintf(d.Progress, "%s: %s\n", f.Name, r.Verdict())
			if !r.Sound() {
				failed = cmp.Or(err, errors.New(r.Verdict()))
			}
		case errors.Is(err, drill.ErrUnderWay):
			failed = err
		case errors.As(err, &refused), exitcode.Of(err) == exitcode.Refused: // by the agent, or because the cluster has changed
			fmt.Fprintf(d.Progress, "no %s: %v\n", f.Name, err)
		default:
			failed = err
		}
	}
	if len(all) == 0 {
		return nil, cmp.Or(failed, errors.New("no failure could be caused"))
	}
	if err := errors.Join(failed, d.writePage(all, "random")); err != nil {
		return all, err
	}
	bad := 0
	for _, r := range all {
		if !r.Passed {
			bad++
		}
	}
	if bad > 0 {
		return all, exitcode.Errorf(exitcode.Failed, "%d of %d drills failed", bad, len(all))
	}
	return all, nil
}

// healthy waits until the cluster is healthy: it may need a moment to settle after a failure.
func (d session) healthy(ctx context.Context) *status.Report {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for {
		if r := d.report(ctx); r.ControlPlaneHealthy() || !sleep.For(ctx, time.Second) {
			return r
		}
	}
}
