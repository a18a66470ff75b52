package etcdadmin

import (
	"context"
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// An older release's daily check blames a follower for a damaged leader. Following that advice must
// not copy the damage.
func TestReplaceChecksItsSource(t *testing.T) {
	t.Parallel()
	bad, good := membertest.WithDamagedLeader(t)
	admin := adminOf(append(good, bad))
	blamed := good[0]
	id := blamed.Server().MemberID()
	etcdtest.Raise(t, bad.Client(), etcdserverpb.AlarmType_CORRUPT, uint64(id))
	waitAlarms(t, admin, Alarm{blamed.Cfg.Name, id.String(), Corrupt})
	ms := must.Get(admin.Members(membertest.Within(t)))(t)
	if admin.Agree(membertest.Within(t), ms, id.String()) {
		t.Error("its agent would replace the healthy member")
	}

	membertest.StopEach(blamed)
	for name, replace := range map[string]func(context.Context, etcdconf.Config) (Replacement, error){"Replace": admin.Replace, "Rejoin": admin.Rejoin} {
		if _, err := replace(membertest.Within(t), blamed.Cfg); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "no majority") {
			t.Fatalf("%s: %v, want a refusal", name, err)
		}
	}
	if err := admin.Disarm(membertest.Within(t)); !errors.Is(err, ErrRefused) {
		t.Fatalf("disarm without a majority: %v", err)
	}
	membertest.StartEach(blamed)

	membertest.StopEach(bad)
	testwait.For(t, "the replacement of the damaged member", membertest.Patience, func() error {
		_, err := admin.Replace(membertest.Within(t), bad.Cfg) // refused until there is a new leader
		return err
	})
	waitAlarms(t, admin)
	membertest.MustPut(t, blamed, "other", "v")
}

// One member is lost, and the other two differ. Only an operator can choose between them.
func TestWithoutAMajorityAPersonDecides(t *testing.T) {
	t.Parallel()
	bad, good := membertest.WithDamagedLeader(t)
	admin := adminOf(append(good, bad))
	membertest.StopEach(good[1])
	etcdtest.Raise(t, bad.Client(), etcdserverpb.AlarmType_CORRUPT, 0)
	waitAlarms(t, admin, Alarm{ID: "0", Kind: Corrupt})
	membertest.WantErr(t, admin.Disarm(membertest.Within(t)), ErrRefused)
	for _, m := range []*membertest.Master{good[1], bad} {
		must.Get(admin.Do(membertest.Within(t), Step{Kind: Remove, Peer: m.Cfg.Peer()}))(t)
	}
	testwait.For(t, "the end of the alarm", membertest.Patience, func() error { return admin.Disarm(membertest.Within(t)) })
	membertest.MustPut(t, good[0], "other", "v")
}
