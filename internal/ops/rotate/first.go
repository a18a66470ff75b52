package rotate

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// firstKeySeconds is how long the others wait for a FirstKey that was killed.
const firstKeySeconds = 10

// FirstKey is Secrets for an adopted cluster, unless that was done. It asks nothing. All masters may call it
// at the same time: one does the work, and the others continue it if that one fails.
func FirstKey(ctx context.Context, o Options, waiting func(why string)) error {
	o.committed, o.Confirm = true, func(string) (bool, error) { return true, nil }
	o.Progress = cmp.Or(o.Progress, io.Discard)
	r, err := open(o, master.EncryptionRotation)
	if err != nil {
		return err
	}
	defer r.close()
	// The lock only keeps them from taking the rotation from each other, which would be safe.
	lease, err := concurrency.NewSession(r.etcd, concurrency.WithTTL(firstKeySeconds), concurrency.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("get a lease from etcd: %w", err)
	}
	defer lease.Close()
	lock := concurrency.NewMutex(lease, layout.KeyAdoption+"/encryption")
	if lock.TryLock(ctx) != nil {
		waiting("another master encrypts the Secrets")
		if err := lock.Lock(ctx); err != nil {
			return withWayOn(fmt.Errorf("wait for the master that encrypts the Secrets: %w", err), o.Command)
		}
	}
	if last, err := r.store.Get(ctx); err != nil || last != nil && last.Stage == rotation.Done {
		return err
	}
	_, err = Secrets(ctx, o)
	return err
}
