package restart

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdmutex"
)

// Prevents: all masters restart a full etcd simultaneously for a larger quota (TestAwaitWithoutSpace).
//
// An etcd that is out of space accepts neither leases nor keys. It needs a larger quota, and
// setting that needs a restart under the lock. It does still accept new roles, so then the lock
// is a role with a unique name. The role is granted to nobody and permits nothing.
//
// Two masters never have the lock at the same time, since each of them first writes and then
// reads. A master that added a role has the lock if there is no other role and no key of the
// mutex. A master that has the mutex, and so has written its key, has the lock if there is no
// role. etcd puts these writes and reads in one order, so of two masters the later writer sees
// what the earlier one wrote. If both see each other, neither has the lock, and they try again
// at different times.
const rolePrefix = "hactl-restart-"

const (
	// roleTTL is how long a role counts after its holder died. Its age is computed from the
	// masters' clocks, which may differ by roleTTL minus twice roleRenewal.
	roleTTL     = 5 * time.Minute
	roleRenewal = time.Minute
)

// roleLock is the lock while etcd is out of space.
type roleLock struct {
	client *clientv3.Client
	name   string
	stop   context.CancelFunc
	done   sync.WaitGroup
}

// takeRole takes the lock, or returns ErrTaken.
func takeRole(ctx context.Context, client *clientv3.Client) (*Lock, error) {
	r := &roleLock{client: client}
	err := r.renew(ctx, time.Now())
	if err == nil {
		err = r.checkOthers(ctx)
	}
	if err != nil {
		r.delete(r.name)
		return nil, err
	}
	renewing, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.done.Go(func() {
		for now := range sleep.Ticks(renewing, roleRenewal) {
			_ = r.renew(renewing, now) // the next one may succeed
		}
	})
	return &Lock{role: r}, nil
}

// renew adds a role with the present time, and then deletes the old one.
func (r *roleLock) renew(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, roleRenewal/2)
	defer cancel()
	name := fmt.Sprintf("%s%d-%s", rolePrefix, now.Unix(), rand.Text())
	if _, err := r.client.RoleAdd(ctx, name); err != nil {
		r.delete(name) // it may have been added
		return fmt.Errorf("restart lock without space: %w", err)
	}
	old := r.name
	r.name = name
	r.delete(old)
	return nil
}

// checkOthers returns ErrTaken if another master has a role or a key of the mutex.
func (r *roleLock) checkOthers(ctx context.Context) error {
	if err := checkRoles(ctx, r.client, r.name, time.Now()); err != nil {
		return err
	}
	taken, err := Taken(ctx, r.client)
	if err != nil {
		return fmt.Errorf("restart lock without space: %w", err)
	}
	if taken {
		return ErrTaken
	}
	return nil
}

// checkRoles returns ErrTaken if there is a role other than own. It deletes expired ones.
func checkRoles(ctx context.Context, client *clientv3.Client, own string, now time.Time) error {
	roles, err := client.RoleList(ctx)
	if err != nil {
		return fmt.Errorf("restart lock: %w", err)
	}
	for _, role := range roles.Roles {
		created, is := strings.CutPrefix(role, rolePrefix)
		if !is || role == own {
			continue
		}
		if !expired(created, now) {
			return ErrTaken
		}
		(&roleLock{client: client}).delete(role)
	}
	return nil
}

// expired reports whether a role is older than roleTTL, which happens only if its holder died. A
// role from that far in the future counts as expired, too; otherwise it would block the lock until
// then.
func expired(created string, now time.Time) bool {
	seconds, _, _ := strings.Cut(created, "-")
	at, err := strconv.ParseInt(seconds, 10, 64)
	return err != nil || now.Sub(time.Unix(at, 0)).Abs() > roleTTL
}

// release gives the lock back. If etcd does not answer, the role expires after roleTTL.
func (r *roleLock) release() {
	r.stop()
	r.done.Wait()
	r.delete(r.name)
}

func (r *roleLock) delete(name string) {
	if name == "" {
		return
	}
	etcdmutex.RetryDelete(func(ctx context.Context) error {
		_, err := r.client.RoleDelete(ctx, name)
		return err
	})
}
