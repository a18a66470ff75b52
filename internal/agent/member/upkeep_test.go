package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// keepers returns those of all members, and their recorded events. Their configuration also has a
// spare, which has no member.
func keepers(t *testing.T, c *etcdtest.Cluster) (ks []*Upkeep, events *[]event.Event) {
	t.Helper()
	events = &[]event.Event{}
	endpoints := append(c.Endpoints(), "http://"+etcdtest.Address(t)+":2379")
	for _, m := range c.Members {
		ks = append(ks, &Upkeep{
			Admin:  etcdadmin.New(etcdadmin.Config{Endpoints: endpoints}),
			Client: c.Client(), Self: m.Endpoint(), Share: 50, Data: t.TempDir(),
			Gauges: func(context.Context, ...string) (map[string]float64, error) {
				return map[string]float64{etcdadmin.DetourMetric: 0}, nil
			},
			Record:     func(e event.Event) { *events = append(*events, e) },
			Logger:     logging.Discard(),
			GrowthFile: filepath.Join(t.TempDir(), "growth.json"),
		})
	}
	return ks, events
}

// fill writes until etcd is out of space.
func fill(t *testing.T, cl *clientv3.Client, key func(i int) string) {
	t.Helper()
	for i := 0; ; i++ {
		_, err := cl.Put(t.Context(), key(i), strings.Repeat("x", 1<<17))
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return
		}
		must.Do(t, err)
	}
}

// fillAndFree fills a database with the history of one key, and waits until ks have freed space.
func fillAndFree(t *testing.T, cl *clientv3.Client, ks []*Upkeep) {
	t.Helper()
	const key = "/registry/leases/kube-system/x"
	fill(t, cl, func(int) string { return key })
	testwait.For(t, "space again", 5*time.Minute, func() error {
		for _, k := range ks {
			if err := k.check(t.Context()); err != nil {
				return err
			}
		}
		_, err := cl.Put(t.Context(), key, "small")
		return err
	})
}

// fillWithData fills a database until at least so many of its bytes are in use. A full one can have
// many free pages, depending on how its writes were batched.
func fillWithData(t *testing.T, cl *clientv3.Client, least int64) {
	t.Helper()
	ctx, endpoint := t.Context(), cl.Endpoints()[0]
	for round := 0; ; round++ {
		fill(t, cl, func(i int) string { return fmt.Sprintf("/registry/events/default/%d-%d", round, i) })
		s, err := cl.Status(ctx, endpoint)
		must.Do(t, err)
		if s.DbSizeInUse >= least {
			return
		}
		if _, err = cl.Defragment(ctx, endpoint); err == nil {
			_, err = cl.AlarmDisarm(ctx, &clientv3.AlarmMember{})
		}
		must.Do(t, err)
	}
}

// If history fills a database, the agents free the space: they compact the history, defragment
// the followers and then the leader, and clear the alarm.
func TestAgentsFreeSpace(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3, etcdtest.Options{Quota: 8 << 20})
	cl := c.Client()
	ks, events := keepers(t, c)
	fillAndFree(t, cl, ks)
	var did []string
	for _, e := range *events {
		did = append(did, e.Action)
		if e.Result != "ok" {
			t.Errorf("%+v", e)
		}
	}
	// A follower whose file has enough free pages is defragmented even before the history is
	// dropped.
	compact := slices.Index(did, "compact")
	if compact < 0 || !slices.Contains(did[compact:], "defragment") || did[len(did)-1] != "disarm" {
		t.Fatalf("they did %q", did)
	}
	if cause := (*events)[compact].Detail; !strings.Contains(cause, "old revisions, most of them of leases") {
		t.Errorf("the cause is %q", cause)
	}
}

// If etcd is full again soon, the agent does not wait before it drops the history again.
func TestSpaceIsFreedAgain(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.Options{Quota: 8 << 20})
	cl := c.Client()
	ks, events := keepers(t, c)
	for range 2 {
		fillAndFree(t, cl, ks)
	}
	if n := len(slices.DeleteFunc(slices.Clone(*events), func(e event.Event) bool { return e.Action != "compact" })); n != 2 {
		t.Errorf("the history was dropped %d times: %+v", n, *events)
	}
}

// If the data themselves fill a database, it stays full. Members are not defragmented repeatedly
// in vain, and the status shows what takes up the space.
func TestFullOfData(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.Options{Quota: 28 << 20})
	fillWithData(t, c.Client(), 26<<20)
	ks, events := keepers(t, c)
	for range 3 {
		must.Do(t, ks[0].check(t.Context()))
	}
	if len(*events) != 1 || (*events)[0].Action != "compact" {
		t.Errorf("it did %+v", *events)
	}
	n := ks[0].growth.reported.Load()
	if n == nil || n.Code != status.CodeEtcdUsage || !strings.Contains(n.Text, "mostly events (") {
		t.Errorf("status is told %+v", n)
	}
}

func TestTheTimeOfASyncIsRounded(t *testing.T) {
	var k Upkeep
	k.disk.measure(map[string]float64{probe.SyncCount: 100, probe.SyncSum: 20})
	if got := k.SyncTime(); got != 256*time.Millisecond {
		t.Errorf("200 ms are reported as %v", got)
	}
}

func TestOnlyADefragmentationFarFromTheQuotaWaits(t *testing.T) {
	for _, c := range []struct {
		kind  upkeep.Kind
		size  int64
		waits bool
	}{{upkeep.Defragment, 79, true}, {upkeep.Defragment, 80, false}, {upkeep.Compact, 10, false}} {
		var m etcdadmin.MemberStatus
		m.DBSize, m.DBQuota = c.size, 100
		if canWait(upkeep.View{Members: []etcdadmin.MemberStatus{m}}, upkeep.Action{Kind: c.kind}) != c.waits {
			t.Errorf("%s at %d %% of the quota waits: %v", c.kind, c.size, !c.waits)
		}
	}
}
