//go:build faults

package podhold

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
