//go:build faults

package recovery

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
