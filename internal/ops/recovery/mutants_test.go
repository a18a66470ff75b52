package recovery

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a discarded history leaves no note": mutant.New("etcdcluster/etcdadmin/replace.go", "otherHistory && !g.Replaces(left)", "false && !g.Replaces(left)", "ops/recovery", "TestKeepBumpsTheRevision"),
	"the others' logs are not compared":  mutant.New("ops/recovery/bump.go", "cmp.Or(err, checkHasAllWrites(ms, r.Self))", "err", "ops/recovery", "TestBumpAfterFailures"),
	"a resumed bump discards writes":     mutant.New("ops/recovery/bump_resume.go", `m.Leader != "" || m.Newer(*j.Bumps)`, "false", "ops/recovery", "TestAResumedBumpDiscardsNoWrite"),
	"a member obeys two masters":         mutant.New("agent/member/control.go", "c.holder != by &&", "false &&", "agent/member", "TestAMemberObeysOneMasterAtATime"),
	"two commands run at once":           mutant.New("agent/member/control.go", "if command.Locked(", "if false && command.Locked(", "ops/recovery", "TestBumpAfterFailures"),
	"a recovery forgets its new data":    mutant.New("ops/recovery/recover.go", "len(h.Voters) == 1", "false", "ops/recovery", "TestKilledAnywhere"),
	"a recovery holds no pod":            mutant.New("ops/recovery/recover.go", "!r.Cluster.IsPractice()", "false", "ops/recovery", "TestRecover"),
	"--keep yields to the majority":      mutant.New("ops/recovery/keep.go", "chosen.chosen = true", "chosen.chosen = false", "ops/recovery", "TestKeepRecoversFromOneMaster"),
	"one answer of the API is enough":    mutant.New("ops/recovery/command.go", "found(ctx))", "func() error { _ = found; return nil }())", "ops/recovery", "TestRecoverAwaitsTheBalancer"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
