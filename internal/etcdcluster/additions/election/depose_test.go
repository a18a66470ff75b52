package election

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// One member that is wrong about the leader changes nothing, and follows it again. Two replace it.
func TestOnlyAMajorityDeposes(t *testing.T) {
	t.Parallel()
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3))
	membertest.StartAll(ms)
	leader := membertest.LeaderOf(t, ms)
	rest := slices.DeleteFunc(slices.Clone(ms), func(m *membertest.Master) bool { return m == leader })
	depose := func(m *membertest.Master) {
		cfg := m.Cfg.WithDefaults()
		NewWatch(cfg, m.Server()).Depose(t.Context(), uint64(leader.Server().MemberID()))
	}
	term := func(m *membertest.Master) uint64 {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		return must.Get(m.Client().Get(ctx, "k"))(t).Header.RaftTerm
	}

	before := term(leader)
	depose(rest[0])
	if after := term(rest[0]); after != before {
		t.Fatalf("one member has ended the term %d; now it is %d", before, after)
	}

	var both sync.WaitGroup
	for _, m := range rest {
		both.Go(func() { depose(m) })
	}
	both.Wait()
	if after := term(leader); after == before || membertest.LeaderOf(t, ms) == leader {
		t.Errorf("two members have not replaced the leader; the term was %d, and is %d", before, after)
	}
}
