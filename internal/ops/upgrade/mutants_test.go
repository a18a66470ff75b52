package upgrade

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a restored cluster goes on upgrading": mutant.New("ops/upgrade/store.go", "len(later.Kvs) == 0", "true", "ops/upgrade", "TestARestorePausesTheUpgrade"),
	"it trusts the backup's versions":      mutant.New("ops/upgrade/store.go", "= Master{Name: m.Name}", "= m", "ops/upgrade", "TestARestorePausesTheUpgrade"),
	"an old etcd gets converted data":      mutant.New("ops/upgrade/control/rollback.go", "reversible(*r); err != nil", "reversible(*r); false", "ops/upgrade/control", "TestAnUpgradeBecomesOneWayDuringTheWait"),
	"a third hactl is overwritten":         mutant.New("ops/upgrade/control/apply.go", "s.Hactl && !now.HasHactl(own)", "false", "ops/upgrade/control", "TestAThirdHactlDoesNotContinueAnUpgrade"),
	"a restart without the lock":           mutant.New("ops/restart/await.go", "err == nil && aside", "false", "ops/restart", "TestAwaitLetsTheRepairPass"),
	"a failed read replaces the lock":      mutant.New("ops/restart/await.go", "v.ownMemberUp()", "false", "ops/restart", "TestAwaitReturnsToTheLock"),
	"a failed restore's units start":       mutant.New("ops/converge/converge.go", "pending && change.Stage", "false && pending && change.Stage", "ops/converge", "TestNoRestartDuringARestore"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
