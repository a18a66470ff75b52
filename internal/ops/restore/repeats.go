package restore

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// maxNamed is how many objects of one kind a warning names. A dry run names all.
const maxNamed = 20

// confirmRepeats names the work that the restored cluster may do a second time, and asks if there is any. Only the
// test restore finds that out, after the first question.
func (r *run) confirmRepeats() error {
	found := r.src.repeats
	r.warnOf("these CronJobs are due, and fire at once, even if they have run since", found.CronJobs)
	r.warnOf("these Jobs had not finished, and may run again", found.Jobs)
	if r.wasMaster() && etcddata.HasData(r.layout.EtcdData()) {
		r.warnOf("these keep their present status if the first master still has them, with the same claims; otherwise, "+staleStatus, found.Operated)
	} else {
		r.warnOf(staleStatus, found.Operated)
	}
	switch {
	case r.Machine.DryRun:
	case len(found.Operated) > 0:
		return r.confirm("Restore, despite these warnings?")
	case len(found.CronJobs)+len(found.Jobs) > 0:
		return r.confirm("Restore, although these may run a second time?")
	}
	return nil
}

func (r *run) warnOf(what string, names []string) {
	if len(names) > 0 {
		r.src.warn(what + ": " + r.listed(names))
	}
}

func (r *run) listed(names []string) string {
	if len(names) <= maxNamed || r.Machine.DryRun {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s, and %d more, which hactl restore --dry-run names", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
}
