package apply

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// showSettings prints what the file changes in the masters' cluster.yaml, and what harm that does.
func (r *run) showSettings() {
	for _, c := range r.plan.Changes {
		line := fmt.Sprintf("setting  %s: %s -> %s (on %s)", c.Setting, cmp.Or(c.From, "not set"), cmp.Or(c.To, "not set"), strings.Join(c.Masters, ", "))
		fmt.Fprintln(r.Progress, plain.Line(line))
	}
	if r.DryRun { // the notes follow at once
		return
	}
	for _, warning := range r.plan.Warnings {
		fmt.Fprintln(r.Progress, plain.Line("warning: "+warning))
	}
}

// ask returns an error unless the user agrees to the plan.
func (r *run) ask() (err error) {
	yes := true
	switch {
	case r.plan.Question != "":
		yes, err = r.Confirm(r.plan.Question)
	case r.plan.Caution != "":
		yes, err = r.Caution(r.plan.Caution)
	}
	if err == nil && !yes {
		return exitcode.Errorf(exitcode.Refused, "it was not confirmed")
	}
	return err
}
