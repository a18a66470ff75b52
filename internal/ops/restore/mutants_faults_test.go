//go:build faults

package restore

import "testing"

func TestMutantsAreCaught(t *testing.T) { operatorMutants.Catch(t) }
