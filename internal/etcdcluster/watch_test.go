package etcdcluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// Agents make an event of each term that a leader's status names.
func TestALeaderNamesOnlyItsOwnTerm(t *testing.T) {
	t.Parallel()
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3))
	for _, m := range ms {
		m.Cfg.NoFsync = false
	}
	membertest.StartAll(ms)
	for range 6 {
		old := membertest.LeaderOf(t, ms)
		next := ms[(slices.Index(ms, old)+1)%len(ms)]
		server := next.Server()
		must.Get(old.Client().MoveLeader(t.Context(), uint64(server.MemberID())))(t)
		membertest.MustPut(t, next, "k", "v")
		next.WaitSaid(fmt.Sprintf("STATUS=leader, 3 members, term %d", server.Term()))
	}
	leaders := map[string]string{}
	for _, m := range ms {
		for _, said := range m.Said() {
			if !strings.HasPrefix(said, "STATUS=leader") {
				continue
			}
			if other, known := leaders[said]; known && other != m.Cfg.Name {
				t.Errorf("both %s and %s said %s", other, m.Cfg.Name, said)
			}
			leaders[said] = m.Cfg.Name
		}
	}
}
