package bootstrap

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/test/must"
)

func TestInstallStartsNothing(t *testing.T) {
	m := withKeys(t, 3)[0]
	must.Do(t, Install(t.Context(), m.Config(nil)))
	installed, _ := m.Rendered()
	if !slices.Contains(installed, converge.Target) || len(m.Running()) > 0 {
		t.Errorf("installed: %v; running: %v", installed, m.Running())
	}
	if last, names := m.journaled(); names != "preflight config files units" || last.InterruptedAt() != "" || len(last.Restart) > 0 {
		t.Errorf("the journal: %+v", last)
	}
}
