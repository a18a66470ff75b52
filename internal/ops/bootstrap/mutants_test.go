package bootstrap

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a member begins anew":           mutant.New("ops/bootstrap/run.go", "own.Phase == rendezvous.Member", "false && own.Phase == rendezvous.Member", "ops/bootstrap", "TestInterruptedAtEachStep"),
	"an upgrade restarts nothing":    mutant.New("ops/converge/start.go", "case !slices.Contains(m.Journal.Restart, name)", "case true", "ops/bootstrap", "TestInterruptedAtEachStep"),
	"leave needs the removed member": mutant.New("ops/retire/leave.go", "if !listed", "if false && !listed", "ops/bootstrap", "TestInterruptedAtEachStep"),
	"a reset needs the deleted keys": mutant.New("ops/retire/reset.go", "own.Phase != rendezvous.Member", "false && own.Phase != rendezvous.Member", "ops/bootstrap", "TestInterruptedAtEachStep"),
	"any configuration will do":      mutant.New("ops/membership/decide.go", "s.Others[i].Config != s.Config", "false", "ops/bootstrap", "TestRefusals"),
	"a spare always needs witnesses": mutant.New("ops/membership/spare.go", "c.LostFor > 0", "true", "ops/bootstrap", "TestSpareReplacesALostMaster"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
