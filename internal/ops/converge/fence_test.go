package converge

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover/fencer"
)

// A fencer that is stopped while there is no API stops pods.
func TestARestoreLeavesTheFencerRunning(t *testing.T) {
	sd := &remover{have: []string{etcdUnit, fencer.Unit}}
	_, err := New(Config{Layout: layout.Layout{Root: t.TempDir()}, Host: sd}).StopAll(t.Context())
	if got := strings.Join(sd.calls, ", "); err != nil || got != "stop hactl-upgrade.service, stop "+etcdUnit {
		t.Errorf("%s (%v)", got, err)
	}
}

// The agent would start the upgrade again, and the upgrade must be gone before it can miss the API server.
func TestARestoreEndsThisMastersUpgrade(t *testing.T) {
	sd := &remover{have: []string{apiServerUnit, "hactl-agent.service"}}
	_, err := New(Config{Layout: layout.Layout{Root: t.TempDir()}, Host: sd}).StopAll(t.Context())
	if got := strings.Join(sd.calls, ", "); err != nil || got != "stop hactl-agent.service, stop hactl-upgrade.service, stop "+apiServerUnit {
		t.Errorf("%s (%v)", got, err)
	}
}
