//go:build faults

package bootstrap

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
