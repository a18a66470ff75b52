package node

import (
	"reflect"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/volumes"
)

// unconfirmedFor is how long a task goes on without the masters, who may be giving a volume to another node.
const unconfirmedFor = 30 * time.Second

// maxStride is how many periods a node may leave between two rounds that it joins.
const maxStride = 4

// endUnwanted calls off what may not go on. The other volumes of a task still get the copies for which their pods were paused.
func (a *agent) endUnwanted(t *task) {
	ours := false
	for _, j := range t.jobs {
		if slices.ContainsFunc(a.spec.Volumes, func(v volumes.Entry) bool { return reflect.DeepEqual(v, j.Entry) }) {
			ours = true
		} else {
			j.dropped.cancel()
		}
	}
	if !ours || !a.wanted(t) {
		t.cancel()
	}
}

// wanted reports whether a task may go on. A restore only reads its repository, and no other task keeps it waiting.
func (a *agent) wanted(t *task) bool {
	if t.restores() {
		return true
	}
	return time.Since(a.confirmed) < unconfirmedFor && reflect.DeepEqual(a.spec.Backup, &t.jobs[0].Backup) &&
		!slices.ContainsFunc(a.spec.Volumes, a.awaitsRestore)
}

func (a *agent) awaitsRestore(v volumes.Entry) bool {
	return v.Restore != "" && v.Restore != a.report.Volumes[v.Name].Restored.ID && v.Restore != a.report.Listings[v.Name].ID
}

// due returns the volumes of each task that is to start now, by namespace. A restore runs alone.
func (a *agent) due(now time.Time) map[string][]volumes.Entry {
	if a.spec.Backup == nil {
		return nil
	}
	if i := slices.IndexFunc(a.spec.Volumes, a.awaitsRestore); i >= 0 {
		if len(a.running) > 0 {
			return nil
		}
		return map[string][]volumes.Entry{a.spec.Volumes[i].Namespace(): {a.spec.Volumes[i]}}
	}
	copied, tasks := map[string][]volumes.Entry{}, map[string][]volumes.Entry{}
	for _, v := range a.spec.Volumes {
		switch s := a.report.Volumes[v.Name]; {
		case v.Restore != "" || a.running[v.Namespace()] != nil:
		case v.Copy && !s.Missing:
			copied[v.Namespace()] = append(copied[v.Namespace()], v)
		case v.Expired && !s.Expired && now.Sub(a.tried[v.Name]) > a.spec.Backup.Every:
			tasks[v.Namespace()] = []volumes.Entry{v}
		}
	}
	for namespace, all := range copied {
		if a.hasNewRound(namespace) || slices.ContainsFunc(all, func(v volumes.Entry) bool { return a.overdue(v, now) }) {
			tasks[namespace] = all
		}
	}
	return tasks
}

// hasNewRound reports whether there is a round to join. The first one waits until hactl apply has installed restic.
func (a *agent) hasNewRound(namespace string) bool {
	round, shared := a.spec.Rounds[namespace]
	return shared && round.ID != a.joined[namespace] && round.Number%max(a.stride[namespace], 1) == 0 && !a.lacksRestic
}

// strideAfter returns which rounds to join after a task that took so long: every first, second or fourth. Two slow
// nodes could otherwise take turns for ever.
func strideAfter(took, every time.Duration) int64 {
	stride := int64(1)
	for stride < maxStride && took > time.Duration(stride)*every {
		stride *= 2
	}
	return stride
}

// period returns how long a volume may be without a copy. A node that has missed a round rather waits for the next.
func (a *agent) period(namespace string, every time.Duration) time.Duration {
	if _, shared := a.spec.Rounds[namespace]; shared {
		return time.Duration(max(a.stride[namespace], 1)+1) * every
	}
	return every
}

func (a *agent) overdue(v volumes.Entry, now time.Time) bool {
	_, shared := a.spec.Rounds[v.Namespace()]
	if isNew := a.report.Volumes[v.Name].Copied.IsZero(); isNew && shared && !a.lacksRestic {
		return false // the masters open a round for it
	}
	return min(now.Sub(a.report.Volumes[v.Name].Copied).Abs(), now.Sub(a.tried[v.Name])) > a.period(v.Namespace(), a.spec.Backup.Every)
}
