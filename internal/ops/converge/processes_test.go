package converge

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// ownProcess has an API server whose process is that of the test, and a stopped etcd.
type ownProcess struct {
	units.Manager
	restarted []string
}

func (*ownProcess) Units(context.Context) ([]units.State, error) {
	return []units.State{{Name: master.APIServer, MainPID: os.Getpid()}, {Name: master.Etcd}}, nil
}

func (o *ownProcess) Restart(_ context.Context, unit string, _ bool) error {
	o.restarted = append(o.restarted, unit)
	return nil
}

func TestRelaunchTakesNoUnitsTurn(t *testing.T) {
	for _, needsTurn := range []string{master.Etcd, master.APIServer + ".service", master.Balancer} {
		manager := &ownProcess{}
		err := Relaunch(t.Context(), manager, master.Agent, needsTurn)
		if err == nil || !slices.Equal(manager.restarted, []string{master.Agent}) {
			t.Errorf("it has restarted %q: %v", manager.restarted, err)
		}
	}
}

func TestAnOutdatedProcessRestartsInItsTurn(t *testing.T) {
	client, manager := etcdtest.Start(t, 1, etcdtest.Options{}).Client(), &ownProcess{}
	locked := func() bool {
		return must.Get(restart.Taken(t.Context(), client))(t)
	}
	other, probes := errors.New("m2 is down"), 0
	p := Processes{
		Manager: manager, Etcd: client,
		Safety: &restart.Probes{OtherAPIServer: func(context.Context) error { return other }, Lone: func() bool { return false }},
		APIServerReady: func(context.Context) error {
			if !locked() {
				t.Error("the turn has ended before the API server is ready")
			}
			if probes++; probes == 1 {
				return errors.New("it still starts")
			}
			return nil
		},
	}
	longAgo := time.Now().Add(-24 * time.Hour) // a busy machine postpones nothing that is this overdue
	if err := p.Converge(t.Context(), Fresh{Since: longAgo, Units: []string{master.Etcd, master.APIServer}}); err != nil || len(manager.restarted) > 0 {
		t.Errorf("a stopped unit and a fresh one: restarted %v, %v", manager.restarted, err)
	}
	if err := p.Converge(t.Context(), Fresh{Since: time.Now().Add(time.Minute), Units: []string{master.APIServer}}); err == nil || len(manager.restarted) > 0 {
		t.Errorf("an outdated one without a turn: restarted %v, %v", manager.restarted, err)
	}
	if err := p.restartInTurn(t.Context(), master.APIServer, longAgo); !errors.Is(err, other) || !strings.Contains(err.Error(), "no other API server") || locked() {
		t.Errorf("the only ready API server: %v; the lock is taken: %v", err, locked())
	}
	other = nil
	if err := p.restartInTurn(t.Context(), master.APIServer, longAgo); err != nil || !slices.Equal(manager.restarted, []string{master.APIServer}) || probes != 2 || locked() {
		t.Errorf("restarted %v, %v, after %d probes; the lock is taken: %v", manager.restarted, err, probes, locked())
	}
}
