//go:build faults

package gray

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
