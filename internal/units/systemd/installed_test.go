package systemd

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/units"
)

// installed is a machine with these units, some of which do not start.
type installed struct {
	units map[string]error
	calls []string
}

func (i *installed) State(_ context.Context, name string) (units.State, error) {
	if _, has := i.units[name]; !has {
		return units.State{}, units.ErrNoUnit
	}
	return units.State{}, nil
}

func (i *installed) Enable(_ context.Context, names ...string) error {
	i.calls = append(i.calls, "enable "+names[0])
	return nil
}

func (i *installed) Start(_ context.Context, name string) error {
	i.calls = append(i.calls, "start "+name)
	return i.units[name]
}

func TestStartInstalled(t *testing.T) {
	m := &installed{units: map[string]error{"docker.service": nil, "cri-docker.service": nil, "kubelet.service": nil}}
	units := append(ContainerRuntimes(), "kubelet.service")
	want := []string{"docker.service", "cri-docker.service", "kubelet.service"}
	if got, err := StartInstalled(t.Context(), m, units...); err != nil || !slices.Equal(got, want) {
		t.Errorf("started %v, %v; want %v", got, err, want)
	}
	if !slices.Equal(m.calls[:3], []string{"enable docker.service", "start docker.service", "enable cri-docker.service"}) {
		t.Errorf("it did %q", m.calls)
	}
	broken := errors.New("exited")
	m.units["docker.service"] = broken
	if got, err := StartInstalled(t.Context(), m, units...); !errors.Is(err, broken) || got != nil {
		t.Errorf("one that does not start: %v, %v", got, err)
	}
}
