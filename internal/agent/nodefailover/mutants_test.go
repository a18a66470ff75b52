package nodefailover

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

const here, generator = "agent/nodefailover", "TestEvictIsNoWorseThanOff"

// The generator must find the first three with its few seeds. 0.5.0 had those faults.
var mutants = mutant.Set{
	"a pod that tolerates the mark moves": mutant.New("failover/shape.go", "slices.ContainsFunc(s.Tolerations, toleratesMark)", "false", here, generator),
	"a replacement may preempt":           mutant.New(here+"/evict.go", "next != nil && preempts", "next != nil && preempts && false", here, generator),
	"the ReplicaSet picks the surplus":    mutant.New(here+"/released.go", "failover.Expendable(p)", "p", here, generator),
	"a released pod has no controller":    mutant.New("failover/replace.go", "p.OwnerReferences = append(p.OwnerReferences, controller)", "", here, generator),

	"a replacement is replaced":  mutant.New("failover/replace.go", "p.CreationTimestamp.After(marked) || ", "", here, "TestPodsThatAreLeftToKubernetes"),
	"a refusal is forgotten":     mutant.New(here+"/released.go", "failover.GiveUp(p, marked)", "failover.Readopt(p)", here, "TestARefusalEndsAPodsTurn"),
	"an unknown field is safe":   mutant.New("failover/shape.go", "!value.IsZero() && ", "value.IsZero() && false && ", "failover", "TestShapes"),
	"a pod looks for room alone": mutant.New("failover/preempt.go", "s.worst[name] < 0", "s.free[name] < 0", "failover", "TestAPreemptionMustHelpOnNoNode"),
}

func TestMutantsFit(t *testing.T) { mutants.Fit(t) }
