package worker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover/fencer"
	"github.com/hactl/hactl/test/must"
)

func TestTheFencerFollowsTheSettings(t *testing.T) {
	w := newWhole(t)
	must.Do(w.T, w.join())
	w.cfg.Ticket = nil
	gate, promised := filepath.Join(w.cfg.Layout.Under("/etc/systemd/system"), fencer.DropIn), filepath.Join(w.cfg.Layout.State(), layout.FencePromisedName)
	for _, on := range []bool{true, false} {
		if ondisk.Exists(gate) == on {
			t.Fatalf("before fence is %v, the kubelet's gate exists: %v", on, on)
		}
		w.settings.Fence = on
		if w.publish(); !w.rejoins() {
			t.Errorf("the timer does not apply fence: %v", on)
		}
		if !on {
			must.Do(w.T, os.WriteFile(promised, nil, 0o600))
			if err := w.join(); err == nil || w.active[fencer.Unit].IsZero() {
				t.Fatalf("a promise outlives its fencer: %v", err)
			}
			must.Do(w.T, os.Remove(promised))
		}
		must.Do(w.T, w.join())
		if w.active[fencer.Unit].IsZero() == on || strings.Contains(string(w.units[fencer.Unit]), " fence --node ") != on || ondisk.Exists(gate) != on {
			t.Fatalf("fence is %v: calls %v", on, w.calls)
		}
	}
}
