//go:build faults

package vip

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
