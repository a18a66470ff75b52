//go:build faults

package upgrade

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
