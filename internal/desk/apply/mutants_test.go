package apply

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a worker gets the masters' files": mutant.New("desk/apply/files.go", "isForMasters(file) && !isMaster", "false",
		"desk/apply", "TestOnlyMastersGetTheirFiles"),
	"copies in use are removed": mutant.New("desk/apply/files.go", "n.keepsOld && isForMasters(file)", "false",
		"desk/apply", "TestOnlyMastersGetTheirFiles"),
	"an absolute path is read at the desk": mutant.New("master/copies.go", "if filepath.IsAbs(path) {", "if false {",
		"master", "TestTheMastersOwnFilesAreNotRead"),
	"a changed file keeps its path": mutant.New("master/copies.go", "string(content)", "source", "master", "TestAMasterGetsAllThatItsConfigurationNames"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
