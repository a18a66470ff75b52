package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// A master that was replaced while it was off, and comes back, is not a candidate, even for a
// free lock. Once it is a member again it takes the lock, and gives it up when its member is
// removed.
func TestANonMemberHoldsNothing(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.StartProcesses(t, 3, etcdtest.Options{}) // a removed member may panic in a read that is under way
	cl := cluster.Client()
	record := filepath.Join(t.TempDir(), "etcd-intent.json")
	become := func(id string) {
		t.Helper()
		must.Do(t, atomicfile.Write(record, []byte(fmt.Sprintf(`{"state":"used","memberID":%q}`, id)), 0o600))
	}
	become("8e9e05c52164694d") // a former member
	mark := filepath.Join(t.TempDir(), "runs")
	c := startCmd(t, "--etcd-servers", strings.Join(cluster.Endpoints(), ","), "--key", "demo", "--whoami", "m3",
		"--etcd-member", record, "--", "sh", "-c", "touch "+mark+"; exec sleep 1000")
	outsider := dialEtcd(t, cluster)
	// While another candidate takes, holds and releases the lock, m3 has time to try.
	other := startCmd(t, "--etcd-servers", strings.Join(cluster.Endpoints(), ","), "--key", "demo", "--whoami", "m1", "--wait", "1m", "--oneshot", "--", "sleep", "3")
	if code := other.exit(t); code != 0 {
		t.Fatalf("m1 ended with %d", code)
	}
	info, err := etcdlock.Get(t.Context(), outsider, "demo", false)
	if _, statErr := os.Stat(mark); err != nil || info.Holder != "" || len(info.Waiting) > 0 || statErr == nil {
		t.Errorf("m3 is no member: %+v, %v, its command ran: %v; want no holder and no candidate", info, err, statErr == nil)
	}

	members := must.Get(cl.MemberList(t.Context()))(t)
	id := members.Members[0].ID
	become(fmt.Sprintf("%x", id))
	testwait.For(t, "the member to run the command", time.Minute, func() error {
		_, err := os.Stat(mark)
		return err
	})
	testwait.For(t, "the member to be removed", time.Minute, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // the removed member itself may never answer
		defer cancel()
		_, err := cl.MemberRemove(ctx, id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier try removed it, but its answer was lost
		}
		return err
	})
	if code := c.exit(t); code != exitcode.Refused {
		t.Errorf("after its member was removed it ended with %d, want %d", code, exitcode.Refused)
	}
	testwait.For(t, "the lock to be free", time.Minute, func() error {
		info, err := etcdlock.Get(t.Context(), outsider, "demo", false)
		if err == nil && info.Holder != "" {
			err = errors.New(info.Holder + " holds it")
		}
		return err
	})
}
