//go:build faults

package serving

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
