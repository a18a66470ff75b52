package restore

import (
	"fmt"
	"strings"
)

// maxNamed is how many objects of one kind a warning names. A dry run names all.
const maxNamed = 20

// confirmRepeats names the work that the restored cluster may do a second time, and asks if there is any. Only the
// test restore finds that out, after the first question.
func (r *run) confirmRepeats() error {
	list := func(what string, names []string) {
		more := ""
		if len(names) > maxNamed && !r.Machine.DryRun {
			names, more = names[:maxNamed], fmt.Sprintf(", and %d more, which hactl restore --dry-run names", len(names)-maxNamed)
		}
		if len(names) > 0 {
			r.src.warn(what + ": " + strings.Join(names, ", ") + more)
		}
	}
	found := r.src.repeats
	list("these CronJobs are due, and fire at once, even if they have run since", found.CronJobs)
	list("these Jobs had not finished, and may run again", found.Jobs)
	list("if one of these has failed over since, its operator promotes the former primary again, which can lose commits", found.Operated)
	switch {
	case r.Machine.DryRun:
	case len(found.Operated) > 0:
		return r.confirm("Restore, despite these warnings?")
	case len(found.CronJobs)+len(found.Jobs) > 0:
		return r.confirm("Restore, although these may run a second time?")
	}
	return nil
}
