package lb

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a starting server is the last resort": mutant.New("lb/control.go", "m.target.Hold()", "",
		"lb", "TestNoClientReachesAServerThatIsStarting"),
	"a new balancer forwards at once": mutant.New("lb/starting.go", "m.startup.Holds(now)", "!m.lastAt.IsZero() && m.startup.Holds(now)",
		"lb", "TestANewBalancerAsksBeforeItForwards"),
	"a successor forgets who is starting": mutant.New("lb/starting.go", "slices.Contains(b.cfg.Starting, m.backend.Address)", "slices.Contains(b.cfg.Starting, \"\")",
		"lb", "TestASuccessorKnowsWhoHasStarted"),
	"a ping ends the start": mutant.New("lb/probe/check.go", "Result{Answer: cfg.alive(ctx).Answer}", "Result{Answer: cfg.alive(ctx).Answer, Phase: pool.Started}",
		"lb/probe", "TestAStartIsFollowedWithoutEtcd"),
	"only a probe notices a death": mutant.New("lb/probe/check.go", "c.ended()", "",
		"lb", "TestADeathIsNoticedWithoutAClient"),
	"a client waits for one server only": mutant.New("lb/dataplane/hold.go", "!t.held.Load()", "false",
		"lb", "TestNoClientReachesAServerThatIsStarting"),
	"a server is held for ever": mutant.New("lb/pool/startup.go", "now.Sub(s.since) < s.limit()", "true",
		"lb", "TestAServerThatNeverGetsReadyIsReached"),
	"a link that is up stays up": mutant.New("lb/network.go", "m.unreachableAt = now", "",
		"lb", "TestABackendWhoseLinkFlapsIsAvoided"),
	"a dead backend stays lossy": mutant.New("lb/network.go", "m.loss = pool.Loss{}", "",
		"lb", "TestMasterKnowsThatItLosesPackets"),
	"whoever is unready shuts down": mutant.New("lb/overload.go", "m.stopping", "m.health.State == pool.Draining",
		"lb", "TestOverloadedBackendsAreNotCutInTurn"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
