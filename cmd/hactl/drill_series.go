package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/status"
)

// random causes one random failure after another, if the user agrees.
func (d drillRun) random(c *cli.Context, lasts time.Duration, asJSON bool) error {
	before := d.report(c.Context)
	if _, _, _, err := drill.NewDraw(0).Next(before, d.here); err != nil {
		return d.hint(exitcode.Errorf(exitcode.Refused, "no drill: %w", err))
	}
	yes, err := d.agreed(c, "For %v one failure after another, on any master of cluster %s: processes, networks, disks and power.", lasts, before.Cluster)
	if err != nil || !yes {
		return err
	}
	if err := d.wait(c.Context); err != nil {
		return err
	}
	seed := c.Uint64("seed")
	if !c.IsSet("seed") {
		seed = uint64(rand.Uint32())
	}
	return d.series(c.Context, lasts, seed, c.String("report"), asJSON)
}

// series causes one failure after another, as long as the cluster is healthy again after each, and has lost
// nothing.
func (d drillRun) series(ctx context.Context, lasts time.Duration, seed uint64, file string, asJSON bool) error {
	command := "hactl"
	if d.options.dev {
		command = "hactl dev"
	}
	fmt.Fprintf(d.env.stderr, "to repeat this series later: %s drill run random --seed %d\n", command, seed)
	var all []*drill.Report
	var failed error
	draw := drill.NewDraw(seed)
	for end := time.Now().Add(lasts); failed == nil && time.Now().Before(end); {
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
			fmt.Fprintf(d.env.stderr, "%s: %s\n", f.Name, r.Verdict())
			if !r.Sound() {
				failed = cmp.Or(err, errors.New(r.Verdict()))
			}
		case errors.Is(err, drill.ErrUnderWay):
			failed = err
		case errors.As(err, &refused), exitcode.Of(err) == exitcode.Refused: // by the agent, or because the cluster has changed
			fmt.Fprintf(d.env.stderr, "no %s: %v\n", f.Name, err)
		default:
			failed = err
		}
	}
	if len(all) == 0 {
		return cmp.Or(failed, errors.New("no failure could be caused"))
	}
	if err := d.tell(all, atRandom, file); err != nil {
		return err
	}
	var err error
	if asJSON {
		err = writeJSON(d.env.stdout, all)
	} else {
		err = drillTable(d.env, all)
	}
	bad := 0
	for _, r := range all {
		if !r.Passed {
			bad++
		}
	}
	switch {
	case err != nil || failed != nil:
		return errors.Join(err, failed)
	case bad > 0:
		return exitcode.Errorf(exitcode.Failed, "%d of %d drills failed", bad, len(all))
	}
	return nil
}

// healthy waits until the cluster is healthy: it may need a moment to settle after a failure.
func (d drillRun) healthy(ctx context.Context) *status.Report {
	ctx, cancel := context.WithTimeout(ctx, wellWithin)
	defer cancel()
	for {
		if r := d.report(ctx); r.Verdict == status.Healthy || !sleep.For(ctx, time.Second) {
			return r
		}
	}
}
