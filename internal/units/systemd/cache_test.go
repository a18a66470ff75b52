package systemd

import (
	"testing"
	"time"

	godbus "github.com/godbus/dbus/v5"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

func TestMemory(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	up := units.State{Name: "u", Active: units.Active, MainPID: 7}
	var m stateCache
	keep := func(s units.State) { _, seen, _ := m.lookUp("u", now); m.keep(s, seen, now) }
	recalls := func(at time.Time) bool { s, _, ok := m.lookUp("u", at); return ok && s.MainPID == 7 }

	if keep(up); recalls(now) {
		t.Error("it remembers though no signals come")
	}
	m.follow(true)
	if recalls(now) {
		t.Error("it remembers what was before the signals came")
	}
	if keep(units.State{Name: "u", Active: units.Inactive, MainPID: 7}); recalls(now) {
		t.Error("it remembers a unit that is not active, which systemd may unload")
	}
	if keep(up); !recalls(now) {
		t.Error("it does not remember an active unit")
	}
	if recalls(now.Add(maxCacheAge + 1)) {
		t.Error("it believes a state for ever")
	}
	later := now.Add(confirmAge + 1)
	if m.unconfirmed("u", now) || !m.unconfirmed("u", later) {
		t.Error("the main process is not compared when that is due")
	}
	if !m.confirm("u", 7, later) || m.unconfirmed("u", later) || recalls(now.Add(maxCacheAge+1)) {
		t.Error("the same main process must confirm the state, but not for ever")
	}
	if m.confirm("u", 8, later) || recalls(later) || m.confirm("u", 7, later) {
		t.Error("it remembers a main process that was replaced without a signal")
	}
	if keep(units.State{Name: "u", Active: units.Activating, MainPID: 7}); !recalls(now) {
		t.Error("it does not remember a unit that is starting")
	}
	if m.confirm("u", 7, later) {
		t.Error("the main process does not show whether a start has ended")
	}
	keep(up)
	if m.forget("u"); recalls(now) {
		t.Error("it remembers a unit that changed")
	}
	_, seen, _ := m.lookUp("u", now)
	m.forget("u") // while the request was in progress
	if m.keep(up, seen, now); recalls(now) {
		t.Error("it keeps an answer that is older than the last change")
	}
	_, seen, _ = m.lookUp("u", now)
	m.follow(true)
	if m.keep(up, seen, now); recalls(now) {
		t.Error("it keeps an answer that is older than systemd's reload")
	}
	keep(up)
	if m.follow(false); recalls(now) {
		t.Error("it remembers though signals come no more")
	}
}

// After a signal from systemd itself, nothing that is remembered is reliable.
func TestReloadForgetsAll(t *testing.T) {
	m := must.Get(New(Config{Units: []string{"u"}}))(t)
	m.following(true)
	_, seen, _ := m.known.lookUp("u", time.Now())
	m.known.keep(units.State{Name: "u", Active: units.Active}, seen, time.Now())
	if _, _, ok := m.known.lookUp("u", time.Now()); !ok {
		t.Fatal("nothing is remembered")
	}
	changed := m.Changed()
	m.handleSignal(&godbus.Signal{Path: managerPath, Name: managerIface + ".Reloading", Body: []any{true}}, map[godbus.ObjectPath]string{"/u": "u"})
	if _, _, ok := m.known.lookUp("u", time.Now()); ok {
		t.Error("a state outlives systemd's reload")
	}
	select {
	case <-changed:
	default:
		t.Error("nobody is told")
	}
}

func TestOtherUnitsAreRememberedToo(t *testing.T) {
	m := must.Get(New(Config{Others: []string{"kubelet"}}))(t)
	m.following(true)
	_, seen, _ := m.known.lookUp("kubelet", time.Now())
	m.known.keep(units.State{Name: "kubelet", Active: units.Active, MainPID: 7}, seen, time.Now())
	if s, err := m.State(t.Context(), "kubelet"); err != nil || s.MainPID != 7 {
		t.Errorf("%+v, %v", s, err)
	}
}
