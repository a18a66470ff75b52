package dev

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// waitReady waits until the cluster is healthy, and prints a line for each unit that becomes
// active, except on the masters in setUp, which have done that.
func (f *Directory) waitReady(ctx context.Context, setUp map[string]setUp, cfg Config) (*status.Report, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(cmp.Or(cfg.Timeout, stallLimit), func() { cancel(errNotReady) })
	defer limit.Stop()
	began, grown := time.Now(), growth{}
	active := map[string]bool{}
	var last *status.Report
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		all, err := f.progress(ctx, active, func(host string, u units.State, became bool) {
			if became && setUp[host] == nil {
				fmt.Fprintf(cfg.Progress, "%6.1fs  %s %s is active\n", time.Since(began).Seconds(), host, u.Name)
			}
			if cfg.Timeout == 0 && grown.note(host+" "+u.Name, memory(u.MainPID)) {
				limit.Reset(stallLimit)
			}
		})
		// A full report costs more than asking the supervisors, so it comes last.
		if err == nil && all {
			var now *status.Report
			if now, err = cfg.Report(ctx, f); err == nil && now.Started() {
				return now, nil
			}
			if ctx.Err() == nil { // otherwise it describes our timeout, not the cluster
				last = now
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, f.notReady(ctx, cfg, active, last, err)
		}
	}
}

// reportTimeout is for the last status of a cluster that did not become healthy in time.
const reportTimeout = 10 * time.Second

var errNotReady = exitcode.Errorf(exitcode.TimedOut, "not everything was ready in time")

// notReady says what is missing, and where to look.
func (f *Directory) notReady(ctx context.Context, cfg Config, active map[string]bool, last *status.Report, err error) error {
	if cause := context.Cause(ctx); cause != errNotReady { //nolint:errorlint // identity: was it our own limit?
		return cause
	}
	if last == nil { // a process never became active: the report often knows why, and its log does not
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
		defer cancel()
		last, _ = cfg.Report(ctx, f)
	}
	var missing []string
	next := "check the logs"
	if last != nil {
		for _, r := range last.Reasons {
			missing = append(missing, r.Text)
		}
		if i := slices.IndexFunc(last.Reasons, func(r status.Reason) bool { return r.Hint != "" }); i >= 0 {
			next = last.Reasons[i].Hint
		}
	}
	for unit, up := range active {
		if !up {
			missing = append(missing, unit+" is not active, see "+filepath.Join(f.Dir, strings.Replace(unit, " ", "/var/log/hactl/", 1)+".log"))
		}
	}
	if err != nil {
		missing = append(missing, err.Error())
	}
	return exitcode.Errorf(exitcode.TimedOut, "not everything was ready in time, so what was started was stopped again:\n  %s", strings.Join(missing, "\n  ")).
		WithHint("%s; or, if the machine is only slow: %s", next, Command(f.Dir, "up --timeout 30m"))
}

// progress asks every supervisor for its units, and records the active ones as "HOST UNIT". It
// calls each for every unit, says whether that has just become active, and returns whether all are.
func (f *Directory) progress(ctx context.Context, active map[string]bool, each func(host string, u units.State, became bool)) (all bool, err error) {
	all = true
	for _, h := range f.Hosts() {
		list, err := f.client(h).Units(ctx)
		if err != nil {
			return false, fmt.Errorf("%s: %w", h, err)
		}
		for _, u := range list {
			key := h + " " + u.Name
			up := u.Active == units.Active
			each(h, u, up && !active[key])
			active[key] = up
			all = all && up
		}
	}
	return all, nil
}
