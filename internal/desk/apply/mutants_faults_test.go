//go:build faults

package apply

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
