package member

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/must"
)

// m1 and m3 do not reach each other, and each would be a majority with m2.
func TestAMemberObeysOneMasterAtATime(t *testing.T) {
	c := &Control{StateDir: t.TempDir()}
	in := etcddata.NewIntent("prod", "m2", []etcddata.Peer{{Name: "m2", URL: "https://127.0.0.2:2380"}})
	must.Do(t, in.Advance(c.StateDir, etcddata.Used, 0xa, 0xb))
	in, _ = etcddata.ReadIntent(c.StateDir)
	synctest.Test(t, func(t *testing.T) {
		for i, step := range []struct {
			after  time.Duration
			by     string
			action api.MemberAction
			obeyed bool
		}{
			{0, "m1", api.ReserveMember, true},
			{0, "m3", api.ReserveMember, false},
			{0, "m3", api.StartMember, false},
			{api.ReservedFor - 1, "m1", api.ReserveMember, true},
			{api.ReservedFor - 1, "m3", api.ReserveMember, false},
			{1, "m3", api.ReserveMember, true},
			{0, "m1", api.ReserveMember, false},
		} {
			time.Sleep(step.after)
			if err := c.Do(t.Context(), api.Control{MemberID: in.MemberID, By: step.by, Action: step.action}); (err == nil) != step.obeyed {
				t.Fatalf("step %d, %+v: %v", i, step, err)
			}
		}
	})
}
