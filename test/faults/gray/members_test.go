//go:build faults

package gray

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestASlowDiskLosesTheLeadershipAndItsClients(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 0)
	slow, other := c.members[0], c.members[1]
	heal := c.slowDisk(slow)
	c.began = time.Now()
	c.await("another leader", func() bool { return c.leader(other) != slow })
	bypassed := func() bool { return slow.answerer.Load() != slow.id }
	c.await("another member answers the slow one's client", bypassed)
	c.writes(5, other) // its status has the term of the last entry that it has applied
	term := c.status(other).RaftTerm
	c.writes(100, c.members...)
	c.wantTerm(other, term)
	if list := must.Get(slow.Client().MemberList(membertest.Within(t)))(t); list.Header.MemberId != slow.id {
		t.Error("its agent takes another member for its own")
	}

	// That member may be defragmented all the same.
	helper := c.leader(other)
	must.Get(helper.Client().Defragment(membertest.Within(t), helper.Cfg.ClientURL))(t)
	c.await("a quick leader after the defragmentation", func() bool { return c.leader(other) != slow })
	c.writes(20, c.members...)

	// It dies. The slow member is needed for a majority now.
	c.await("the bypass goes on", bypassed)
	for _, m := range c.members[1:] {
		if m.id == slow.answerer.Load() {
			helper = m
		}
	}
	must.Do(t, helper.process.Cmd.Process.Kill())
	<-helper.process.Done
	c.writes(3, slow)
	helper.process = membertest.RunProcess(t, helper.Master)
	helper.WaitServing()
	c.await("a quick leader after the return", func() bool { return c.leader(other) != slow && bypassed() })

	heal()
	c.await("the member answers its client again", func() bool { return !bypassed() })
	c.writes(20, c.members...)
}

func TestNothingMovesWithoutAHealthyMajority(t *testing.T) {
	for name, fault := range map[string]struct {
		cause func(*cluster)
	}{
		"all disks are slow": {cause: func(c *cluster) {
			for _, m := range c.members {
				c.slowDisk(m)
			}
		}},
		"all lose packets": {cause: func(c *cluster) { drop(c.T, aFifth, c.members[0].host, c.members[1].host, c.members[2].host) }},
		"the leader loses packets, and a follower is dead": {cause: func(c *cluster) {
			must.Do(c.T, c.members[2].process.Cmd.Process.Kill())
			drop(c.T, aFifth, c.members[0].host)
		}},
		"the leader's disk is slow, and a follower loses packets": {cause: func(c *cluster) {
			drop(c.T, aFifth, c.members[2].host)
			c.slowDisk(c.members[0])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 0)
			fault.cause(c)
			c.writes(8, c.members[1])
			for _, m := range c.members { // Raft's own timeout may still strike
				if strings.Contains(m.process.Log(), "a majority replaces the leader") {
					t.Errorf("%s has given a verdict", m.Cfg.Name)
				}
			}
		})
	}
}

func TestWithoutTheAdditionASlowLeaderHandsOver(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	slow, other := c.members[0], c.members[1]
	c.slowDisk(slow)
	c.began = time.Now()
	c.await("another leader", func() bool { return c.leader(other) != slow })
	if c.writes(5, slow); slow.answerer.Load() != slow.id {
		t.Error("another member answers its client")
	}
}

// The leader need not take part, so it may have the addition turned off.
func TestALossyLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	lossy, other := c.members[0], c.members[1]
	heal := drop(t, aFifth, lossy.host)
	c.began = time.Now()
	c.await("another leader", func() bool { return c.leader(other) != lossy })
	if !strings.Contains(c.members[1].process.Log()+c.members[2].process.Log(), "packets to it are lost") {
		t.Error("there was no verdict")
	}
	c.writes(5, c.members[1:]...)
	term := c.status(other).RaftTerm
	c.writes(100, c.members[1:]...)
	c.wantTerm(other, term)
	heal()
	c.writes(20, c.members...)
}

func TestALinkThatFlapsMovesNoLeadership(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 0)
	term := c.status(c.members[0]).RaftTerm
	flap(t, c.members[2].host, func() { c.wantTerm(c.members[0], term) })
	c.writes(20, c.members...)
	c.wantTerm(c.members[0], term)
}
