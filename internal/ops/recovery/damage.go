package recovery

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/connect"
)

// A recovery copies one member's data to all others, so that member must not be the damaged one. A
// minority cannot vote on that, but it can remember what a majority has found.

// corruptAlarm is why the data of a member counts as damaged if the cluster had said so.
const corruptAlarm = "the alarm CORRUPT names it"

// assess is Assess, and also refuses if the data of the remaining members that serve differs.
func (r *run) assess(ctx context.Context, ms []Master) (Finding, error) {
	if r.UseDamaged {
		ms = slices.Clone(ms)
		if i := slices.IndexFunc(ms, func(m Master) bool { return m.Name == r.Self && m.Differs }); i >= 0 {
			ms[i].State = etcddata.DataIntact
		}
		return Assess(ms, r.Lost, r.Layout.Commands())
	}
	f, err := Assess(ms, r.Lost, r.Layout.Commands())
	if err != nil || len(f.Left) < 2 {
		return f, err
	}
	conf, err := connect.EtcdTLS(r.Layout)
	if err != nil {
		return f, err
	}
	var endpoints []string
	for _, m := range r.Cluster.Masters {
		if slices.Contains(f.Left, m.Name) {
			endpoints = append(endpoints, m.EtcdClientURL())
		}
	}
	if etcdadmin.Differ(ctx, endpoints, conf) {
		return f, refused("the data of %s differs, and no majority can tell which is damaged", strings.Join(f.Left, " and ")).
			WithHint("hactl restore, from a backup; or, on the master that you distrust: systemctl stop hactl.target, and add it to --lost")
	}
	return f, nil
}

// checkReplayed refuses data in which an alarm names this member. A member that does not serve could
// not report that before. It is recorded, so that the next attempt chooses another master.
func (r *run) checkReplayed(replay *etcdrestore.Replay) error {
	if !replay.CorruptAlarm || r.UseDamaged {
		return nil
	}
	return errors.Join(refused("the data of %s is damaged: %s", r.Self, corruptAlarm).WithHint(chooseAgain),
		etcddata.RecordDifference(r.etcd.StateDir, corruptAlarm))
}

// explainReplay adds the next command to the error of a replay that has found damage.
func (r *run) explainReplay(err error) error {
	if etcddata.Fault(r.etcd.StateDir) == "" {
		return err
	}
	return exitcode.Errorf(exitcode.Failed, "%w", err).
		WithHint("stop hactl.target here, and recover on another master with --lost %s; or hactl restore, from a backup", r.Self)
}

const chooseAgain = "run the same command again, which now looks for a master with intact data"
