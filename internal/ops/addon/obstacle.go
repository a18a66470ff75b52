package addon

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/workload"
)

// settleTime is how long a state that only the user can change must last. A node that has just started looks the same.
const settleTime = 15 * time.Second

// moveTime is twice what Kubernetes needs to remove the pods of a deleted node, such as a master that was just replaced.
const moveTime = 2 * time.Minute

// obstacle is why an add-on is not ready.
type obstacle struct {
	addon      string
	text, hint string
	// patience is how long to wait once nothing else is on its way; 0: this is on its way.
	patience time.Duration
	excused  bool // it is no fault of the add-on, and so ends as a note
	urgent   bool // the user may want to act during the wait
	mayMove  bool // its pods start elsewhere if their node has been deleted
}

func (o obstacle) String() string {
	return plain.Text(o.text) + "\n    try: " + plain.Text(o.hint)
}

// obstacles compares the applier's states, which may be minutes old, with the workloads that lack pods now.
func obstacles(all []addons.Addon, hasNodes bool, unready []workload.Unready) (found []obstacle) {
	networkComes := slices.ContainsFunc(all, func(a addons.Addon) bool { return a.Name == config.AddonNetwork && a.Wanted() })
	for _, a := range all {
		state := a.Status.State
		recorded := obstacle{addon: a.Name, text: infoOf(a).String(), hint: "hactl addon ls " + a.Name}
		if state == addons.Failed || state == addons.Degraded {
			recorded.patience, recorded.urgent = grace, true
		}
		awaitsNodes := state == addons.Waiting && !hasNodes
		if !a.Wanted() || awaitsNodes {
			continue
		}
		if state == addons.Failed || state == addons.Pending {
			found = append(found, recorded)
			continue
		}
		own := slices.DeleteFunc(slices.Clone(unready), func(u workload.Unready) bool {
			spare := a.BuiltIn && u.Serves && u.Cause == workload.Unschedulable // its replicas never share a node
			return u.Label != a.Name || spare
		})
		if i := slices.IndexFunc(own, func(u workload.Unready) bool { return u.Cause == workload.VolumeLost }); i >= 0 {
			own = own[i : i+1] // the others may wait for it
		}
		for _, u := range own {
			found = append(found, obstacleOf(a, u, networkComes))
		}
		outage := slices.ContainsFunc(own, func(u workload.Unready) bool { return !u.Serves }) // claims and APIs wait with it
		if state != addons.Ready && !outage && len(own) < cmp.Or(a.Objects-a.Status.Ready, 1) {
			found = append(found, recorded)
		}
	}
	return found
}

// releaseObstacles is for Helm's releases, which Helm only watches while it changes them.
func releaseObstacles(releases []string, unready []workload.Unready) (found []obstacle) {
	for _, u := range unready {
		if slices.Contains(releases, u.Release) {
			var a addons.Addon
			a.Name = path.Base(u.Release)
			if u.Cause != workload.Starting {
				a.Status.State = addons.Degraded
			}
			found = append(found, obstacleOf(a, u, true))
		}
	}
	return found
}

func obstacleOf(a addons.Addon, u workload.Unready, networkComes bool) obstacle {
	o := obstacle{addon: a.Name, text: fmt.Sprintf("add-on %s is not ready: %s", a.Name, u.Text), hint: u.Hint, urgent: u.Cause >= workload.Failing}
	switch {
	case u.Cause == workload.Starting && a.BuiltIn,
		u.Cause == workload.Starting && a.Status.State != addons.Degraded,
		u.Cause == workload.NoNetwork && networkComes && a.Status.State != addons.Degraded:
	case u.Cause == workload.NodeLost:
		mayStayAsItIs := a.BuiltIn || !u.Outdated
		o.patience, o.excused, o.mayMove = settleTime, u.Serves && mayStayAsItIs, a.BuiltIn
	case u.Cause == workload.NoNode, u.Cause == workload.NoNetwork && !networkComes:
		o.patience, o.excused = settleTime, a.BuiltIn
	case u.Cause == workload.VolumeLost:
		o.patience = settleTime
	case a.Status.State == addons.Degraded:
		o.patience = grace
	}
	return o
}

// patienceFor returns how long to wait for the obstacles; 0: one is on its way, and may remove the others.
func patienceFor(all []obstacle) (longest time.Duration) {
	for _, o := range all {
		if o.patience == 0 {
			return 0
		}
		longest = max(longest, o.patience)
		if o.mayMove && !o.excused {
			longest = max(longest, moveTime)
		}
	}
	return longest
}
