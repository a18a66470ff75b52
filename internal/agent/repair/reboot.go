package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/inject"
)

// mayReboot reports whether the host has been beyond repair for long enough. A host that has
// recovered may still have its mark in etcd, if etcd could not be updated.
func (s markState) mayReboot(after time.Duration, now time.Time) bool {
	return s.Mark.On && !s.Mark.Since.IsZero() && now.Sub(s.Mark.Since) >= after && now.Sub(s.Rebooted) >= minRebootInterval
}

// tryReboot reboots the host if no other host does and the others can do without it.
func (q *Quarantine) tryReboot(ctx context.Context, now time.Time) {
	before := q.state.Rebooted
	q.state.Rebooted = now
	if err := q.save(); err != nil { // otherwise it might reboot again and again
		q.state.Rebooted = before
		return
	}
	err := q.Reboot(ctx)
	if err != nil {
		// Try again in a minute, not in a second.
		q.state.Rebooted = now.Add(inject.Timer(time.Minute) - minRebootInterval)
		_ = q.save()
	}
	q.record("reboot", q.state.Mark.Reason, err)
}

// rebootHost reboots this host if its supervisor can, that is permitted, and no other host has rebooted
// within rebootQuiet. permit takes the restart lock if the cluster can do without this host.
func (q *Quarantine) rebootHost(ctx context.Context, permit func(context.Context) (release func(), err error)) error {
	host, ok := q.Manager.(interface {
		Reboot(ctx context.Context) error
	})
	if !ok {
		return errors.New("this supervisor cannot reboot a host")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	// The lock is kept, so that no other master starts a restart while this host goes down.
	release, err := permit(ctx)
	if err != nil {
		return err
	}
	if err = claimReboot(ctx, q.Client, q.Self); err == nil {
		err = host.Reboot(ctx)
	}
	if err != nil {
		release()
	}
	return err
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
