package serving

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

func ofCloud(right, wrong string) mutant.Mutant {
	return mutant.New("kube/serving/cloud.go", right, wrong, "kube/serving", "TestJudge")
}

var mutants = mutant.Set{
	"any instance is the node's":    ofCloud("ok && n.has(listed)", "ok && listed.IsValid()"),
	"a node's names are believed":   ofCloud("isPlain && f.isInstance(n) &&", "isPlain &&"),
	"a kubelet's list is a cloud's": ofCloud("a.Type == corev1.NodeExternalIP", "true"),
	"an InternalIP can be a name":   ofCloud("conditions.IsName(a) &&", "(conditions.IsName(a) || true) &&"),
	"no policy is needed": mutant.New("kube/serving/approver.go", "else if protected {", "else if protected || true {",
		"kube/serving", "TestACloudsNamesWaitForThePolicy"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
