package gray

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

func broken(right, wrong, test string) mutant.Mutant {
	return mutant.New("etcdcluster/additions/gray/rule.go", right, wrong, "etcdcluster/additions/gray", test)
}

var mutants = mutant.Set{
	"a slow disk needs no comparison": broken("r.Sync*muchFaster <= s.sync", "true", "TestOnlyAHealthyMajorityJudges"),
	"who is silent is quick":          broken("r.Sync > 0 && ", "", "TestOnlyAHealthyMajorityJudges"),
	"a disk that hangs is quick":      broken(" && r.Quiet <= s.sync+quietSlack", "", "TestOnlyAHealthyMajorityJudges"),
	"witnesses may lose packets":      broken("len(reached) >= majority.Of(len(voters))", "len(reached) > 0", "TestOnlyAHealthyMajorityJudges"),
	"a rest is ignored":               broken("reports[id].Busy || ", "", "TestOnlyAHealthyMajorityJudges"),
	"one stall is a slow disk":        broken("slices.Min(", "slices.Max(", "TestWhichDiskIsSlow"),
	"rests do not grow":               broken("2*r.length", "r.length", "TestTheLeadershipCannotWander"),
	"a deposed leader is ignored for ever": mutant.New("etcdcluster/additions/election/succession.go", "defer w.server.MendPeer(types.ID(leader))", "",
		"etcdcluster/additions/election", "TestOnlyAMajorityDeposes"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
