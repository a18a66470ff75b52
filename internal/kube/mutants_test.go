package kube

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

const classified = "TestEveryFlagOfOursIsClassified"

var mutants = mutant.Set{
	"a plugin replaces NodeRestriction": mutant.New("kube/override.go", "f.include(enablePlugins, nodeRestriction)", "", "kube", classified),
	"an issuer replaces ours":           mutant.New("kube/override.go", "f.repeat(issuerFlag, serviceAccountIssuer)", "", "kube", classified),
	"a replaced key stays trusted": mutant.New("kube/override.go", "f.values[signingKeyFlag] == ours[signingKeyFlag]", "true",
		"kube", "TestOverridesThatActOnOtherFlags"),
	"a new flag is not classified": mutant.New("kube/apiserver.go", "h.stopping(&f)", `h.stopping(&f); f.int("v", 1)`, "kube", classified),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
