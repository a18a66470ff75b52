package etcdcluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Agents make an event of each term that a leader's status names.
func TestALeaderNamesOnlyItsOwnTerm(t *testing.T) {
	ms := newMasters(t, 3)
	for _, m := range ms {
		m.cfg.Heartbeat, m.cfg.Election, m.cfg.NoFsync = calm.Heartbeat, calm.Election, false
	}
	startAll(ms)
	for range 6 {
		old := leaderOf(t, ms)
		next := ms[(slices.Index(ms, old)+1)%len(ms)]
		server := next.member.server.Load()
		if _, err := old.client().MoveLeader(t.Context(), uint64(server.MemberID())); err != nil {
			t.Fatal(err)
		}
		mustPut(t, next, "k", "v")
		next.waitSaid(fmt.Sprintf("STATUS=leader, 3 members, term %d", server.Term()))
	}
	leaders := map[string]string{}
	for _, m := range ms {
		for _, said := range m.said() {
			if !strings.HasPrefix(said, "STATUS=leader") {
				continue
			}
			if other, known := leaders[said]; known && other != m.cfg.Name {
				t.Errorf("both %s and %s said %s", other, m.cfg.Name, said)
			}
			leaders[said] = m.cfg.Name
		}
	}
}
