//go:build faults

package kube

import "testing"

func TestMutantsAreCaught(t *testing.T) { mutants.Catch(t) }
