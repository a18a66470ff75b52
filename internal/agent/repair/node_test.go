package repair

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// runtimeOnly is a machine with containerd, but without a kubelet.
type runtimeOnly struct {
	fakeSupervisor
	pid    int
	forced bool
}

func (r *runtimeOnly) State(_ context.Context, unit string) (units.State, error) {
	if strings.TrimSuffix(unit, ".service") != runtimeUnit {
		return units.State{}, units.ErrNoUnit
	}
	return units.State{Name: unit, MainPID: r.pid, Active: units.Active}, nil
}

func (r *runtimeOnly) Restart(_ context.Context, _ string, force bool) error {
	r.forced = force
	return nil
}

func TestAHungRuntimeIsKilledWithoutItsShims(t *testing.T) {
	containerd := exec.CommandContext(t.Context(), "sleep", "600")
	must.Do(t, containerd.Start())
	host := &runtimeOnly{pid: containerd.Process.Pid}
	s := &supervisor{Manager: host, node: host}
	if got, err := s.Processes(t.Context()); err != nil || got[runtimeUnit].PID != host.pid || got["runs"].PID != 7 {
		t.Errorf("%+v, %v", got, err)
	}
	if err := s.Restart(t.Context(), runtimeUnit, true); err != nil || host.forced {
		t.Fatalf("the whole unit is killed: %v; %v", host.forced, err)
	}
	must.Fail(t, containerd.Wait(), "killed")
}

func TestAKubeletWithoutThatPortIsNotIll(t *testing.T) {
	kubelet := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	if nodeTargets(nil, kubelet.URL)[1].Probe(t.Context()) == nil {
		t.Error("one that says that it is ill is healthy")
	}
	kubelet.Close()
	if err := nodeTargets(nil, kubelet.URL)[1].Probe(t.Context()); err != nil {
		t.Error(err)
	}
}
