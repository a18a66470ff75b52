//go:build faults

package restore

import "testing"

func TestMutantsAreCaught(t *testing.T) { sourceMutants.Catch(t) }
