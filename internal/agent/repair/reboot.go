package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/watchdog"
)

// newMarker creates the part of the agent that marks this host if it cannot be repaired.
func (a *Agent) newMarker() *marker {
	m := &marker{
		marks:  &news{client: a.etcd.cluster, prefix: markPrefix},
		client: a.etcd.cluster, self: a.self.Name, masters: func() int { return a.etcd.present(a.cfg.Cluster.Seats()) },
		file: a.cfg.Layout.Under("/var/lib/hactl/mark.json"), manager: a.cfg.Manager,
		balancer: lb.NewClient(a.cfg.Layout.LBAdminSocket()), events: a.events,
		units: func() []watchdog.TargetStatus {
			s, _ := a.watchdog.Status()
			return unlessRemoved(a.cfg.Layout.State(), s.Units)
		},
	}
	m.outsider = &outsider{
		decide: (*outsideHistory).decide, local: etcdlock.IsLocal, follows: a.rejoiner.follows,
		layout: a.cfg.Layout, units: master.UnitNames(a.cfg.Cluster), client: a.etcd.cluster, manager: a.cfg.Manager, record: a.events.Record,
	}
	for _, s := range a.cfg.Cluster.Singletons {
		m.singletons = append(m.singletons, s.Name)
	}
	if a.cfg.Cluster.Watchdog.Reboot == config.RebootAllowed {
		m.reboot, m.rebootAfter = a.reboot, a.cfg.RebootAfter
	}
	return m
}

// unlessRemoved returns no units if the cluster has removed this machine: then its etcd member
// fails as intended, which is no reason to mark or reboot the host.
func unlessRemoved(stateDir string, units []watchdog.TargetStatus) []watchdog.TargetStatus {
	if !slices.ContainsFunc(units, func(u watchdog.TargetStatus) bool { return u.Action.Kind != watchdog.None }) {
		return units
	}
	if in, err := etcddata.ReadIntent(stateDir); err == nil && in.State == etcddata.Removed {
		return nil
	}
	return units
}

// reboot reboots this host if its supervisor can, no other host has rebooted within rebootQuiet,
// and the others have a quorum.
func (a *Agent) reboot(ctx context.Context) error {
	host, ok := a.cfg.Manager.(interface {
		Reboot(ctx context.Context) error
	})
	if !ok {
		return errors.New("this supervisor cannot reboot a host")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	// The lock is kept, so that no other master starts a restart while this host goes down.
	release, err := a.permits.Reboot(ctx)
	if err != nil {
		return err
	}
	if err := claimReboot(ctx, a.etcd.cluster, a.self.Name); err != nil {
		release()
		return err
	}
	if err := host.Reboot(ctx); err != nil {
		release()
		return err
	}
	return nil
}

// claimReboot makes this the only reboot within rebootQuiet.
func claimReboot(ctx context.Context, client *clientv3.Client, self string) error {
	lease, err := client.Grant(ctx, int64(rebootQuiet.Seconds()))
	if err != nil {
		return fmt.Errorf("claim the reboot: %w", err)
	}
	resp, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(rebootKey), "=", 0)).
		Then(clientv3.OpPut(rebootKey, self, clientv3.WithLease(lease.ID))).
		Else(clientv3.OpGet(rebootKey)).Commit()
	if err != nil {
		return fmt.Errorf("claim the reboot: %w", err)
	}
	if resp.Succeeded {
		return nil
	}
	who := "another host"
	if kvs := resp.Responses[0].GetResponseRange().GetKvs(); len(kvs) > 0 {
		who = string(kvs[0].Value)
	}
	return fmt.Errorf("claim the reboot: %s rebooted less than %v ago", who, rebootQuiet)
}
