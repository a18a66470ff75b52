//go:build faults

package nodefailover

import (
	"os"
	"testing"
)

func TestMutantsAreCaught(t *testing.T) {
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -tags=e2e")
	mutants.Catch(t)
}
