//go:build faults

package stream

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
