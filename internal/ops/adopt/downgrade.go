package adopt

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// memberStartTime limits the start of hactl's member, which waits for ever if it cannot reach its peers.
const memberStartTime = 2 * time.Minute

// downgrade prepares etcd for kubeadm's older release, which refuses the data of a newer cluster. etcd has
// raised its version if hactl has run all members; then the first master to return lowers the version for all members.
func (s *session) downgrade(ctx context.Context) (string, error) {
	if needed, err := s.prepareDowngrade(ctx); !needed {
		return "", err
	}
	admin, err := s.admin()
	if err != nil {
		return "", err
	}
	return "etcd " + s.before.Etcd + " can use the data", s.until(ctx, func(ctx context.Context) error {
		members, err := admin.Members(ctx)
		if err != nil || heldAt(s.before.Etcd, members) {
			return err
		}
		return admin.Downgrade(ctx, s.before.Etcd)
	})
}

// prepareDowngrade reports whether a downgrade may be needed, and if so starts hactl's member, which has to take part.
// If the member does not start, the undo can only go on if no member's data has been upgraded.
func (s *session) prepareDowngrade(ctx context.Context) (needed bool, err error) {
	release := s.before.Etcd
	if release == plan.EtcdRelease || !hasMember(s.layout.EtcdData()) {
		return false, nil
	}
	admin, err := s.admin()
	if err != nil {
		return false, err
	}
	if members, _ := admin.Members(ctx); heldAt(release, members) {
		return false, nil
	}
	short, cancel := context.WithTimeout(ctx, memberStartTime)
	defer cancel()
	failed := s.cfg.Host.Start(short, systemd.FileName(master.Etcd))
	// A member that serves although Start has failed is left running: it may only stop in this master's turn.
	if failed == nil || s.active(ctx, systemd.FileName(master.Etcd)) {
		return true, nil
	}
	// The member must not come up later: etcd raises its version as soon as all members answer.
	if err := units.StopInstalled(ctx, s.cfg.Host, master.Etcd); err != nil {
		return false, err
	}
	own, err := etcddata.Release(datadir.ToBackendFileName(s.layout.EtcdData()))
	if members, _ := admin.Members(ctx); neverUpgraded(release, own, members, len(s.cluster.Masters)-1) {
		return false, nil
	}
	return false, exitcode.Errorf(exitcode.Failed, "hactl's member must run for the downgrade to etcd %s: %w", release, errors.Join(failed, err)).
		WithHint("journalctl -u %s, and hactl etcd member replace if its data is damaged; then hactl adopt undo again", master.Etcd)
}

// endDowngrade is called when kubeadm's older member runs again. That member keeps the cluster's version from rising. During a
// downgrade, etcd would not let a damaged member of hactl join again.
func (s *session) endDowngrade(ctx context.Context) error {
	admin, err := s.admin()
	if err != nil || s.before.Etcd == plan.EtcdRelease {
		return err
	}
	return s.until(ctx, admin.EndDowngrade)
}

// heldAt reports whether a member runs that release, above which the cluster's version then cannot rise.
func heldAt(release string, members []etcdadmin.MemberStatus) bool {
	return slices.ContainsFunc(members, func(m etcdadmin.MemberStatus) bool { return plan.ReleaseOf(m.Version) == release })
}

// neverUpgraded reports whether the data of a stopped member and of all its peers is still of that release. own is the
// release that the stopped member's data needs. The peers count because the member may have stopped before it heard of the upgrade.
func neverUpgraded(release, own string, members []etcdadmin.MemberStatus, peers int) bool {
	for _, m := range members {
		if plan.ReleaseOf(m.StorageVersion) == release {
			peers--
		}
	}
	return own == "v"+release && peers == 0
}
