package volumes

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a reserved volume expires":     mutant.New("volumes/volume.go", ` || ref.UID == ""`, "", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a half-deleted volume is kept": mutant.New("agent/storage/plan.go", "case !v.Held() &&", "case false &&", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a short disk gives up all":     mutant.New("volumes/node/disk.go", "d.spare+freed[d.device]", "d.spare", "volumes/node", "TestAShortDiskGivesUpTheOldest"),
	"an add-on overtakes undelete":  mutant.New("ops/undelete/write.go", "if s.guards(step) {", "if false {", "ops/undelete", "TestAKeptVolumeComesBack"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
