//go:build faults

package volumes

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
