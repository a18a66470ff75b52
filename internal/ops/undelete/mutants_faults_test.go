//go:build faults

package undelete

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
