package lb

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/mesh/clusterid"
)

// moveTo starts the server again, in another generation of the cluster.
func (s *apiServer) moveTo(ca *testCA, id string) {
	s.kill()
	s.cert = ca.leaf(s.tb, "kubernetes", clusterid.Label(id))
	s.start()
}

func (r *rig) untilForeign(name string, want bool) {
	r.tb.Helper()
	eventually(r.tb, "the generation of "+name, func() bool {
		b := r.backend(name)
		return b.Foreign == want && b.Probe.Answer == "ok" && b.Usable != want
	})
}

func TestAWorkersBalancerStaysInItsGeneration(t *testing.T) {
	ca, s := three(t)
	cfg := Config{Source: sourceOf(s[:]...), Algorithm: "round-robin", StateFile: filepath.Join(t.TempDir(), "backends.json")}
	r := newRig(t, ca, cfg)
	r.untilReady("a", "b", "c")
	s[0].moveTo(ca, "b")
	s[1].moveTo(ca, "b")
	r.untilForeign("a", true)
	r.untilForeign("b", true)
	r.answeredBy("c", 9)
	s[2].red.Store(true)
	r.until("c", "draining")
	r.answeredBy("c", 9) // while none of its own is ready
	s[2].red.Store(false)

	r.followGeneration()
	r.stop()
	r = newRig(t, ca, cfg)
	r.answeredBy("c", 9) // after a restart
	s[2].moveTo(ca, "b")
	r.untilForeign("a", false)
}

func TestAMastersBalancerServesItsMachinesGeneration(t *testing.T) {
	ca, s := three(t)
	s[0].moveTo(ca, "b")
	var own atomic.Value
	own.Store("b")
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...), Generation: func() (string, bool) { return own.Load().(string), true }})
	r.untilForeign("a", false)
	r.untilForeign("b", true)
	r.untilForeign("c", true)
	old := r.client()
	r.sendTo(old, "a")
	own.Store("")
	r.untilForeign("a", true)
	eventually(t, "the connections to a to be cut", func() bool { return r.backend("a").Connections == 0 })
	if got := r.names(9); got["a"] != 0 {
		t.Errorf("answers by backend: %v", got)
	}
}
