package restart

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// full starts an etcd that stays out of space: its data are as large as its quota.
func full(t *testing.T) *etcdtest.Cluster {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{Quota: 2 << 20})
	etcd.Fill(t)
	return etcd
}

func TestOneHolderWithoutSpace(t *testing.T) {
	etcd := full(t)
	held := must.Get(Try(t.Context(), etcd.Client()))(t)
	if _, err := Try(t.Context(), etcd.Client()); !errors.Is(err, ErrTaken) {
		t.Errorf("a second one: %v", err)
	}
	held.Release()

	// Several want it at the same time, and each gets it, one after another.
	var holders atomic.Int32
	var all sync.WaitGroup
	for range 4 {
		client := etcd.Client()
		all.Go(func() {
			l, err := Wait(t.Context(), client)
			if err != nil {
				t.Error(err)
				return
			}
			if n := holders.Add(1); n != 1 {
				t.Errorf("%d holders", n)
			}
			if _, err := client.Get(t.Context(), layout.KeyRestartLock); err != nil {
				t.Error(err)
			}
			holders.Add(-1)
			l.Release()
		})
	}
	all.Wait()
	if roles := lockRoles(t, etcd.Client()); len(roles) > 0 {
		t.Errorf("left behind: %v", roles)
	}
}

// A lock that was taken before etcd was full is still held when it is full.
func TestMutexCountsWithoutSpace(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{Quota: 2 << 20})
	held := must.Get(Try(t.Context(), etcd.Client()))(t)
	etcd.Fill(t)
	if _, err := Try(t.Context(), etcd.Client()); !errors.Is(err, ErrTaken) {
		t.Errorf("a second one: %v", err)
	}
	held.Release()
	next, err := Try(t.Context(), etcd.Client())
	if err != nil {
		t.Fatalf("after the first: %v", err)
	}
	next.Release()
}

// A lock that was taken while etcd was full is still held when it has space again.
func TestRoleCountsWithSpace(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	held := must.Get(takeRole(t.Context(), client))(t)
	if _, err := Try(t.Context(), client); !errors.Is(err, ErrTaken) {
		t.Errorf("a second one: %v", err)
	}
	if holds(t, client, held) {
		t.Error("Held is true without a key")
	}
	short, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if _, err := Wait(short, client); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a wait that is cut short: %v", err)
	}
	// Renewing replaces the role by a younger one.
	before := lockRoles(t, client)
	must.Do(t, held.role.renew(t.Context(), time.Now().Add(roleRenewal)))
	if after := lockRoles(t, client); len(after) != 1 || after[0] <= before[0] {
		t.Errorf("%v was renewed by %v", before, after)
	}
	held.Release()
	next := must.Get(Wait(t.Context(), client))(t)
	next.Release()
}

func TestExpiredRole(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	for _, c := range []struct {
		age   time.Duration
		taken bool
	}{{roleTTL + time.Minute, false}, {roleTTL - time.Minute, true}, {-roleTTL - time.Minute, false}} {
		name := fmt.Sprintf("%s%d-X", rolePrefix, time.Now().Add(-c.age).Unix())
		must.Get(client.RoleAdd(t.Context(), name))(t)
		l, err := Try(t.Context(), client)
		if errors.Is(err, ErrTaken) != c.taken {
			t.Errorf("a role of age %v: %v, want the lock taken: %v", c.age, err, c.taken)
		}
		if err == nil {
			l.Release()
			continue
		}
		if _, err := client.RoleDelete(t.Context(), name); err != nil {
			t.Error(err)
		}
	}
}

// busy is a Lease client whose first revocations fail as if etcd had too many requests.
type busy struct {
	clientv3.Lease
	refuse int
}

func (b *busy) Revoke(ctx context.Context, id clientv3.LeaseID) (*clientv3.LeaseRevokeResponse, error) {
	if b.refuse > 0 {
		b.refuse--
		return nil, rpctypes.ErrTooManyRequests
	}
	return b.Lease.Revoke(ctx, id)
}

func TestReleaseOutlastsABusyEtcd(t *testing.T) {
	etcd := etcdtest.Shared(t)
	client := etcd.Client()
	held := must.Get(Try(t.Context(), client))(t)
	client.Lease = &busy{client.Lease, 3}
	held.Release()
	next, err := Try(t.Context(), etcd.Client())
	if err != nil {
		t.Fatalf("after the release: %v", err)
	}
	next.Release()
}

func lockRoles(t *testing.T, client *clientv3.Client) []string {
	t.Helper()
	roles := must.Get(client.RoleList(t.Context()))(t)
	return slices.DeleteFunc(roles.Roles, func(role string) bool { return !strings.HasPrefix(role, rolePrefix) })
}
