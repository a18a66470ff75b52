//go:build faults

package lb

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
