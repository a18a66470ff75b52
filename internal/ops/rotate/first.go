package rotate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdmutex"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki/rotation"
)

const (
	firstKeyLock = layout.KeyAdoption + "/encryption"
	firstKeyTTL  = 10 * time.Second // how long the others wait for a FirstKey that was killed
)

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
	mutex, err := etcdmutex.TryLock(ctx, r.etcd, firstKeyLock, firstKeyTTL)
	if errors.Is(err, etcdmutex.ErrLocked) {
		waiting("another master encrypts the Secrets")
	}
	if err != nil {
		mutex, err = etcdmutex.Lock(ctx, r.etcd, firstKeyLock, firstKeyTTL)
	}
	if err != nil {
		return withResumeHint(fmt.Errorf("wait for the turn to encrypt the Secrets: %w", err), o.Command)
	}
	defer mutex.Unlock()
	last, err := r.store.Get(ctx)
	if done := last != nil && last.Stage == rotation.Done; err != nil || done {
		return err
	}
	_, err = Secrets(ctx, o)
	return err
}
