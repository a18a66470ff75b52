package recovery

import (
	"cmp"
	"context"
	"os"
	"slices"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/steps"
)

// BumpBegun is Begun for a recovery that is part of a Bump. Only Bump completes that.
func BumpBegun(l layout.Layout) bool {
	j, _ := readJournal(l)
	return j.Bumps != nil && Begun(l)
}

// leftBehind returns the masters that have yet to follow an interrupted bump of the master called name.
func (j journal) leftBehind(ms []Master, name string) []Master {
	self, others := split(ms, name)
	if j.Bumps == nil || self.ClusterID != j.To {
		return nil
	}
	return slices.DeleteFunc(others, func(m Master) bool { return m.ClusterID != j.From })
}

// resumeBump finishes an interrupted Bump whose data is in place. Otherwise the Bump starts over, from the old data.
func (r *run) resumeBump(ctx context.Context) (finished bool, _ error) {
	j, _ := readJournal(r.Layout) // resume reports a damaged one
	if j.Bumps == nil {
		return false, nil
	}
	unlock, err := steps.Lock(r.Layout.State())
	if err != nil {
		return false, err
	}
	defer unlock()
	r.continues, r.seen = j.From, max(r.seen, j.Seen)
	at := j.interruption(r.Layout)
	if at == whileMoving {
		_, err := r.resume(ctx)
		return false, err
	}
	ms, err := Survey(ctx, r.Cluster, r.Layout, r.Locals)
	others := j.leftBehind(ms, r.Self)
	nothingToResume := at == notInterrupted && len(others) == 0
	if err != nil || nothingToResume {
		return false, err
	}
	if i := slices.IndexFunc(others, func(m Master) bool { return m.Leader != "" || m.Newer(*j.Bumps) }); i >= 0 {
		err = refused("%s has gone on since the bump was interrupted, and may have writes that %s lacks", others[i].Name, r.Self).
			WithHint("hactl status; to keep those writes: hactl recover --keep %s", others[i].Name)
		return false, cmp.Or(os.Remove(journalFile(r.Layout)), err)
	}
	if at == beforeStart {
		if _, err := r.recover(ctx); err != nil {
			return false, err
		}
	}
	return !etcddata.Rewound(r.Layout.State()), r.finishBump(ctx, others) // an undo since then needs a bump of its own
}
