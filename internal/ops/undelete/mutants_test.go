package undelete

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"the status is dropped":           mutant.New("ops/undelete/write.go", "if step.temporary {", "if false {", "ops/undelete", "TestAnOperatorNeverSeesANewRequest"),
	"a Job is not finished first":     mutant.New("ops/undelete/write.go", "step.finished && s.operatorsJob(step.old)", "false", "ops/undelete", "TestAnOperatorNeverSeesANewRequest"),
	"a loss is not refused":           mutant.New("ops/undelete/undelete.go", "s.checkOperators(step), ", "", "ops/undelete", "TestWhatAnOperatorWouldRepeatIsRefused"),
	"a new resource owns its claim":   mutant.New("ops/undelete/write.go", " || s.withoutStatus(owner.Key)", "", "ops/undelete", "TestWhatAnOperatorWouldRepeatIsRefused"),
	"an interrupt leaves the version": mutant.New("ops/undelete/write.go", "context.WithoutCancel(ctx)", "ctx", "ops/undelete", "TestAnInterruptLeavesNoVersion"),
	"a workload leaves its claims":    mutant.New("ops/undelete/plan.go", ", s.claimsOf(all[i], byStem)...", "", "ops/undelete", "TestAWorkloadBringsItsClaims"),
	"a pod's claim is ephemeral":      mutant.New("ops/undelete/plan.go", "ephemeral(o, owner)", "true", "ops/undelete", "TestAClaimReturnsAfterAScaleDown"),
	"a claim is condemned again":      mutant.New("ops/undelete/write.go", "condemned(step.old, owner) || ", "", "ops/undelete", "TestAClaimReturnsAfterAScaleDown"),
	"an empty claim is accepted":      mutant.New("ops/undelete/undelete.go", ", s.checkClaims(ctx, step)", "", "ops/undelete", "TestAnEmptyClaimBesideARetainedVolumeIsRefused"),
	"a needed value is freed":         mutant.New("ops/past/replay.go", "r.compact(r.state, r.held)", "r.compact(r.state)", "ops/past", "TestOldVersionsTakeNoRoom"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
