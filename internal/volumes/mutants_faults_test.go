//go:build faults

package volumes

import (
	"os"
	"testing"
)

func TestMutantsAreCaught(t *testing.T) {
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -tags=faults")
	mutants.Catch(t)
}
