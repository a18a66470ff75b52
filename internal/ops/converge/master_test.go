package converge

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover/fencer"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

func TestALateMemberIsNamedOnce(t *testing.T) {
	var b strings.Builder
	r := New(Config{Progress: &b})
	r.Cluster = testCluster()
	for range 2 {
		r.sayLate("https://127.93.0.2:2379")
	}
	if strings.Count(b.String(), "\n") != 1 || !strings.HasSuffix(b.String(), "waiting: no response yet from the etcd member of m2 (https://127.93.0.2:2379)\n") {
		t.Errorf("got %q", b.String())
	}
}

func TestStopOrder(t *testing.T) {
	names := []string{"hactl-etcd.service", "hactl-lb.service", "kube-apiserver.service", "hactl-lb.socket", "podmaster@x.service", "hactl.target", "hactl-agent.service"}
	slices.SortStableFunc(names, func(a, b string) int { return stopRank(a) - stopRank(b) })
	want := []string{"hactl-agent.service", "podmaster@x.service", "hactl-lb.socket", "hactl-lb.service", "kube-apiserver.service", "hactl-etcd.service", "hactl.target"}
	if !slices.Equal(names, want) {
		t.Errorf("order of stopping\n got %v\nwant %v", names, want)
	}
}

// starting is a fake systemd that reports each start.
type starting struct {
	units.Host
	told func(unit string)
}

func (starting) Enable(context.Context, ...string) error { return nil }

func (starting) State(context.Context, string) (units.State, error) {
	return units.State{Active: units.Inactive}, nil
}

func (s starting) Start(_ context.Context, unit string) error { s.told(unit); return nil }

// The agent now uses the rendezvous's port. If the command is interrupted and runs again, it must
// not need it.
func TestASpareIsKnownBeforeItsAgentStarts(t *testing.T) {
	r, known := duringBootstrap(t, nil, 1), false
	r.Host = starting{told: func(string) { known = journal.ReadSpare(r.Layout) != nil }}
	r.Report = func(context.Context, *config.Cluster) (*status.Report, error) { return nil, errors.ErrUnsupported }
	if _, err := r.StandBy(t.Context(), journal.SpareRecord{}); err != nil || !known {
		t.Errorf("known: %v, %v", known, err)
	}
}

// A fencer that is stopped while there is no API stops pods.
func TestARestoreLeavesTheFencerRunning(t *testing.T) {
	sd := &fakeHost{have: []string{etcdUnit, fencer.Unit}}
	_, err := New(Config{Layout: layout.Layout{Root: t.TempDir()}, Host: sd}).StopAll(t.Context())
	if got := strings.Join(sd.calls, ", "); err != nil || got != "stop hactl-upgrade.service, stop "+etcdUnit {
		t.Errorf("%s (%v)", got, err)
	}
}

// The agent would start the upgrade again, and the upgrade must be gone before it can miss the API server.
func TestARestoreEndsThisMastersUpgrade(t *testing.T) {
	sd := &fakeHost{have: []string{apiServerUnit, "hactl-agent.service"}}
	_, err := New(Config{Layout: layout.Layout{Root: t.TempDir()}, Host: sd}).StopAll(t.Context())
	if got := strings.Join(sd.calls, ", "); err != nil || got != "stop hactl-agent.service, stop hactl-upgrade.service, stop "+apiServerUnit {
		t.Errorf("%s (%v)", got, err)
	}
}
