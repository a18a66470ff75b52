package converge

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
)

var errKilled = errors.New("the command was killed")

// sockets is a fake systemd that, like the real one, does not start a socket whose service runs.
type sockets struct {
	units.Host
	files  map[string]string // of the units that run: "old", "new" or "stopping"
	killAt int               // which start or stop, counted from 1, the command does not live to make
	drains bool              // that stop has begun, and takes a while
}

func (s *sockets) killed() bool {
	s.killAt--
	return s.killAt == 0
}

func (s *sockets) Rendered() ([]string, error) { return nil, nil }

func (s *sockets) State(_ context.Context, name string) (units.State, error) {
	switch s.files[name] {
	case "":
		return units.State{Active: units.Inactive}, nil
	case "stopping":
		return units.State{Active: units.Deactivating}, nil
	}
	return units.State{Active: units.Active}, nil
}

func (s *sockets) Start(_ context.Context, name string) error {
	unit, isSocket := strings.CutSuffix(name, ".socket")
	switch {
	case s.killed():
		return errKilled
	case s.files[name] != "":
	case isSocket && s.files[unit+".service"] != "":
		return errors.New("socket service already active, refusing")
	default:
		s.files[name] = "new"
	}
	return nil
}

func (s *sockets) Stop(_ context.Context, name string) error {
	if s.killed() {
		if s.drains {
			s.files[name] = "stopping"
		}
		return errKilled
	}
	delete(s.files, name)
	return nil
}

func (s *sockets) Restart(ctx context.Context, name string, _ bool) error {
	if err := s.Stop(ctx, name); err != nil {
		return err
	}
	return s.Start(ctx, name)
}

// Wherever a command is killed while it reopens a socket, the next one finishes that.
func TestASocketIsReopenedAfterAKill(t *testing.T) {
	for _, unit := range []string{master.Balancer, master.Egress} {
		for _, kill := range []sockets{{killAt: 1}, {killAt: 2}, {killAt: 2, drains: true}, {killAt: 3}, {killAt: 4}} {
			synctest.Test(t, func(t *testing.T) {
				socket, service := unit+".socket", unit+".service"
				sd := &sockets{files: map[string]string{socket: "old", service: "old"}, killAt: kill.killAt, drains: kill.drains}
				r := duringBootstrap(t, sd, 3)
				r.order, r.Journal.Restart = []string{socket, service}, []string{socket}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if _, err := r.start(ctx); !errors.Is(err, errKilled) {
					t.Fatalf("%s, killed at %d: %v", socket, kill.killAt, err)
				}
				if _, err := r.start(ctx); err != nil || sd.files[socket] != "new" || sd.files[service] != "new" {
					t.Errorf("%s, after a kill at %d: %v; running: %v", socket, kill.killAt, err, sd.files)
				}
			})
		}
	}
}

func TestASingletonGoesWithItsEntry(t *testing.T) {
	const kept, gone = "podmaster@kept.service", "podmaster@gone.service"
	for want, rendered := range map[string][]string{
		"stop " + gone + ", remove " + gone + ", start " + Target: {Socket, kept},
		"start " + Target: {apiServerUnit}, // as in an upgrade of Kubernetes
	} {
		sd := &fakeHost{have: []string{Socket, etcdUnit, kept, gone, "podmaster@kube-scheduler.service", "podmaster@kube-controller-manager.service"}}
		r := duringBootstrap(t, sd, 1)
		r.order = rendered
		_, err := r.start(t.Context())
		if got := strings.Join(sd.calls, ", "); err != nil || got != want {
			t.Errorf("%s (%v), want %s", got, err, want)
		}
	}
}
