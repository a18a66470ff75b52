package repair

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
)

// This file is what the watchdog does for the kubelet and containerd, if they run the control plane. Their
// units are not the master's: nothing else stops or starts them.

const (
	kubeletUnit   = "kubelet"
	runtimeUnit   = "containerd"
	needsRuntime  = "runtime"
	kubeletHealth = "http://127.0.0.1:10248/healthz"
	// nodeGrace is how long both may take to load the machine's containers.
	nodeGrace = time.Minute
)

// NodeUnits returns the two units. The watchdog asks for their states in each round.
func NodeUnits() []string { return []string{runtimeUnit, kubeletUnit} }

// stateReader is a units.Manager that knows other units than its own.
type stateReader interface {
	State(ctx context.Context, unit string) (units.State, error)
}

func nodeTargets(runtime health.Check, kubeletURL string) []watchdog.Target {
	kubelet := watchdog.HTTP(health.NewClient(nil), kubeletURL)
	return []watchdog.Target{
		{Unit: runtimeUnit, Needs: []string{needsCPU}, Probe: runtime, Grace: nodeGrace},
		{
			Unit: kubeletUnit, Needs: []string{needsRuntime, needsCPU}, Fatal: []string{needsRuntime}, Grace: nodeGrace,
			Probe: func(ctx context.Context) error {
				if err := kubelet(ctx); !errors.Is(err, syscall.ECONNREFUSED) { // its healthzPort may be another
					return err
				}
				return nil
			},
		},
	}
}

// nodeStates returns the states of those two that are watched and installed.
func (s *supervisor) nodeStates(ctx context.Context) (states []units.State, err error) {
	if s.node == nil {
		return nil, nil
	}
	for _, unit := range NodeUnits() {
		switch st, err := s.node.State(ctx, unit); {
		case err == nil:
			states = append(states, st)
		case !errors.Is(err, units.ErrNoUnit):
			return nil, err
		}
	}
	return states, nil
}

// restartRuntime kills containerd alone. Its unit also has the shims, and stopping those would kill all containers.
func (s *supervisor) restartRuntime(ctx context.Context) error {
	st, err := s.node.State(ctx, runtimeUnit+".service") // under this name, never from memory
	if err != nil {
		return err
	}
	if st.MainPID != 0 {
		_ = syscall.Kill(st.MainPID, syscall.SIGKILL) // if this fails, systemd's time limit ends it
	}
	return s.Manager.Restart(ctx, runtimeUnit, false)
}
