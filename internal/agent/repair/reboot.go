package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/units"
)

// Reboot reboots this host for a Quarantine.
type Reboot struct {
	Client  *clientv3.Client
	Self    string
	Manager units.Manager
	// Permit takes the restart lock if the cluster can do without this host.
	Permit func(context.Context) (release func(), err error)
}

// Do reboots this host if its supervisor can, that is permitted, and no other host has rebooted
// within rebootQuiet.
func (r Reboot) Do(ctx context.Context) error {
	host, ok := r.Manager.(interface {
		Reboot(ctx context.Context) error
	})
	if !ok {
		return errors.New("this supervisor cannot reboot a host")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	// The lock is kept, so that no other master starts a restart while this host goes down.
	release, err := r.Permit(ctx)
	if err != nil {
		return err
	}
	if err = claimReboot(ctx, r.Client, r.Self); err == nil {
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
