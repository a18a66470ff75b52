package dashboard

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// withVIP gives r a virtual IP on m2.
func withVIP(r *status.Report) {
	r.VIP = &status.VIP{Addresses: []string{"10.245.1.10"}, Singleton: r.Singletons[0]}
	r.VIP.Name, r.VIP.Holder, r.VIP.Waiting = config.VIPSingleton, "m2", []string{"m1", "m3"}
	r.FrontDoor = &status.FrontDoor{Address: "10.245.1.10:6443", Serving: status.Yes, Latency: 0.004}
}

func TestAddressIsShown(t *testing.T) {
	for want, change := range map[string]func(*status.Report){
		"good: on m2, standby: m1, m3":          func(*status.Report) {},
		"odd: on m2, no standby":                func(r *status.Report) { r.VIP.Waiting = nil },
		"bad: on no master, ":                   func(r *status.Report) { r.VIP.Holder = "" },
		"bad: on no master, etcd has no quorum": func(r *status.Report) { r.VIP.Known, r.Etcd.Quorum = "", status.No },
		"unknown: holder unknown, ":             func(r *status.Report) { r.VIP.Known = "" },
	} {
		r := report(t, "healthy")
		withVIP(r)
		change(r)
		v := draw(snapshot{report: r}, "")
		if c := v.Address[0]; fmt.Sprintf("%s: %s, %s", c.Tone, c.Word, c.More) != want || v.Address[1].Word != "serving" {
			t.Errorf("got %v, want %s", v.Address, want)
		}
		if held := slices.Contains(v.Masters[1].Holds, "virtual IP 10.245.1.10"); held != (v.Address[0].Word == "on m2") {
			t.Errorf("%s: m2 holds %v", want, v.Masters[1].Holds)
		}
	}
}

func TestTheAddressMovesInTheTimeline(t *testing.T) {
	d := timeline([]event.Event{
		{Time: now.Add(-time.Hour), Master: "m1", Unit: "hactl-etcd", Action: "leads"},
		{Time: now.Add(-30 * time.Minute), Master: "m1", Unit: config.VIPUnit, Action: "yields", Reason: "waiting"},
		{Time: now.Add(-29 * time.Minute), Master: "m2", Unit: config.VIPUnit, Action: "holds"},
	}, []string{"m1", "m2"}, now.Add(-time.Hour), now)
	if got, want := d.Told[0].Text+" | "+d.Told[1].Text, "holds the virtual IP | no longer holds the virtual IP (waiting); no master did for 1m0s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if b := d.Lanes[0].Bars[0]; b.Width != 100 {
		t.Errorf("m1 still leads etcd, but its bar is %v", b)
	}
}

// A holder that was frozen learns late that another has the address. Nothing was without one then.
func TestALateYieldIsNoGap(t *testing.T) {
	at := func(ago time.Duration, master, action string) event.Event {
		return event.Event{Time: now.Add(-ago * time.Minute), Master: master, Unit: config.VIPUnit, Action: action}
	}
	d := timeline([]event.Event{at(50, "m1", "holds"), at(30, "m2", "holds"), at(29, "m1", "yields")}, []string{"m1", "m2"}, now.Add(-time.Hour), now)
	if got := d.Told[0].Text; got != "holds the virtual IP" {
		t.Errorf("the newest line is %q", got)
	}
}
