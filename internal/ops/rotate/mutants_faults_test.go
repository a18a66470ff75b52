//go:build faults

package rotate

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
