package converge

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/journal"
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
				l := layout.Layout{Root: t.TempDir()}
				r := New(Config{Layout: l, Host: sd})
				r.Cluster = &config.Cluster{Masters: make([]config.Master, 3)}
				r.takeTurn = func(context.Context, string) (func(), error) { return func() {}, nil }
				j, _ := open(t, l, journal.CommandBootstrap)
				defer j.Close()
				r.Journal, r.order = j, []string{socket, service}
				if err := j.MustRestart(socket, false); err != nil {
					t.Fatal(err)
				}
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
