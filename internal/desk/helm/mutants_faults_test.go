//go:build faults

package helm

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
