package worker

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

func TestTheFilterOfVXLANFollowsTheSettings(t *testing.T) {
	w := newWhole(t)
	want := func(when, flags, senders string) {
		t.Helper()
		unit := string(w.units[podsUnit])
		text, _ := os.ReadFile(w.cfg.Layout.VXLANSendersFile())
		if (unit == "") != (flags == "") || !strings.Contains(unit, flags) || string(text) != senders {
			t.Fatalf("%s: the senders are %q, and the unit is:\n%s", when, text, unit)
		}
	}
	filter := func(on bool) {
		t.Helper()
		w.settings.FilterVXLAN = on
		if w.publish(); !w.rejoins() {
			t.Errorf("the timer does not apply %v", on)
		}
		must.Do(w.T, w.join())
	}
	must.Do(w.T, w.join())
	w.cfg.Ticket = nil
	filter(true)
	want("an upgrade waits for the masters' list", "--service none", "")
	w.data[joining.KeySenders] = `["10.0.0.2"]`
	w.rejoins()
	want("published", "--filter-vxlan", `["10.0.0.2"]`)
	delete(w.data, joining.KeySenders)
	w.rejoins()
	want("an older master has published", "--filter-vxlan", `["10.0.0.2"]`)
	filter(false)
	want("turned off", "", `["10.0.0.2"]`)
	filter(true)
	must.Get(Reset(t.Context(), w.cfg))(w.T)
	want("reset", "", "")

	w = newWhole(t)
	w.settings.FilterVXLAN = true
	w.publish()
	must.Do(w.T, w.join())
	want("a new node does not wait", "--filter-vxlan", "[]")
}
