package dashboard

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

type entry = event.Event

// now is the time of the reports in testdata, too.
var now = time.Date(2026, 11, 22, 15, 0, 0, 0, time.UTC)

func TestTimeline(t *testing.T) {
	d := timeline(night(now), []string{"m1", "m2", "m3"}, now.Add(-6*time.Hour), now)
	var got []string
	for _, l := range d.Lanes {
		for _, b := range l.Bars {
			got = append(got, fmt.Sprintf("%s %s %.0f+%.1f", l.Name, b.Kind, b.At, b.Width))
		}
		for _, m := range l.Marks {
			got = append(got, fmt.Sprintf("%s %s %.0f", l.Name, m.Sign, m.At))
		}
	}
	want := "m1 leads 50+50.0, m1 down 97+0.3, m1 ★ 50, m1 ⟳ 97, m2 leads 0+50.0, m2 down 50+0.3, m2 ✕ 50, m3 ▣ 17, m3 ◆ 50"
	if text := strings.Join(got, ", "); text != want {
		t.Errorf(" got %s\nwant %s", text, want)
	}
	var words []string
	for _, x := range d.Told {
		words = append(words, x.Master+" "+x.Text)
	}
	if text := strings.Join(words, "\n"); text != `m1 kube-apiserver exited (signal: killed), and ran again after 8s
m1 hactl restarts kube-apiserver: no answer (3 checks in a row)
m3 runs kube-scheduler
m1 leads etcd
m2 hactl-etcd exited (exit 0), and ran again after 30s
m3 backup (84 MiB)` {
		t.Errorf("in words:\n%s", text)
	}
}

// Drains, backups, renewals and upgrades each have a sign of their own, which the key explains. The
// restarts that belong to an upgrade do not hide it.
func TestPlannedWork(t *testing.T) {
	events := []entry{
		{Source: "command", By: "ada", Unit: "hactl", Action: "lb drain", Detail: "m2"},
		{Source: "backup", Unit: "backup", Action: "save", Reason: "due", Result: "ok"},
		{Source: "certificates", Unit: "certificates", Action: "issue", Reason: "due", Detail: "apiserver.crt: expires in 29 days", Result: "ok"},
		{Source: "supervisor", Unit: "kube-apiserver", Action: "ended", Reason: "exit 0"},
		{Source: "supervisor", Unit: "kube-apiserver", Action: "active", Reason: "serves"},
		{Source: "upgrade", Unit: "kube-apiserver", Action: "upgrade", Reason: "its turn", Detail: "v1.36.2 to v1.36.3", Result: "ok", Took: 200},
		{Source: "supervisor", Unit: "kube-apiserver", Action: "ended", Reason: "exit 1"},
		{Source: "supervisor", Unit: "kube-apiserver", Action: "active", Reason: "serves"},
	}
	for i := range events {
		events[i].Master, events[i].Time = "m1", now.Add(time.Duration(i-len(events))*100*time.Second)
	}
	d := timeline(events, []string{"m1"}, now.Add(-time.Hour), now)
	var got, key string
	for _, m := range d.Lanes[0].Marks {
		got += m.Sign
	}
	for _, s := range d.Key() {
		key += s.Sign
	}
	if got != "➜▣✎⇧✕" || key != "✕➜▣✎⇧" {
		t.Errorf("marks %s, key %s", got, key)
	}
	if text := d.Told[1].Text + "; " + d.Told[3].Text; text != "upgrade of kube-apiserver (v1.36.2 to v1.36.3); certificate replaced (apiserver.crt: expires in 29 days)" {
		t.Error(text)
	}
}

// What is wrong with the backups is said in the words of hactl status, and a drill with the name of who began it.
func TestInWords(t *testing.T) {
	for want, e := range map[string]entry{
		"△ backups: there has never been a backup":         {Source: "backup", Action: "warn", Reason: status.CodeBackupLate, Detail: "there has never been a backup"},
		"● drill kill-balancer begins, by ada (to see it)": {Source: "drill", Action: "kill", Unit: "hactl-lb", Reason: "kill-balancer", Detail: "to see it", By: "ada", Result: "ok"},
		"● drill kill-balancer ends":                       {Source: "drill", Action: "heal", Unit: "hactl-lb", Reason: "kill-balancer", Result: "ok"},
		"● backups are no longer late":                     {Source: "backup", Action: "end", Reason: status.CodeBackupLate, Detail: "backup", Result: "ok"},
	} {
		if text, sign, _ := describeEvent(e, 0); sign+" "+text != want {
			t.Errorf("%s %s, want %s", sign, text, want)
		}
	}
}

// The loss of a leader without a successor is listed, an orderly hand-over is not.
func TestWhoGivesUp(t *testing.T) {
	told := func(before time.Duration, master, action, reason string) entry {
		return entry{Time: now.Add(-before), Master: master, Source: "supervisor", Unit: "hactl-etcd", Action: action, Reason: reason, Detail: "term 7"}
	}
	first, lost := told(50*time.Minute, "m1", "leads", "elected"), told(30*time.Minute, "m1", "yields", "no leader, 3 members, term 8")
	for name, c := range map[string]struct {
		events []entry
		told   int
		until  float64
	}{
		"nobody goes on":   {[]entry{first, lost}, 2, 50},
		"another one does": {[]entry{first, lost, told(30*time.Minute-time.Second, "m2", "leads", "elected")}, 2, 50},
	} {
		d := timeline(c.events, []string{"m1", "m2"}, now.Add(-time.Hour), now)
		b := d.Lanes[0].Bars[0]
		if len(d.Told) != c.told || b.At+b.Width > c.until+0.1 || strings.Contains(d.Told[0].Text, "no other master") != (name == "nobody goes on") {
			t.Errorf("%s: %+v, bar %+v", name, d.Told, b)
		}
	}
}

// The timeline of a busy night stays readable, and says how much it leaves out.
func TestBusyNight(t *testing.T) {
	var events []event.Event
	for i := range 5000 {
		events = append(events, event.Event{Time: now.Add(time.Duration(i-5000) * time.Second), Master: "m1", Unit: "u", Action: "ended", Reason: "exit 1"},
			event.Event{Time: now.Add(time.Duration(i-5000) * time.Second), Master: "m1", Source: "command", By: "ada", Action: "lb drain"})
	}
	d := timeline(events, []string{"m1"}, now.Add(-6*time.Hour), now)
	if len(d.Told) != rows || len(d.Older) != olderRows || d.More != 5001-rows-olderRows || !strings.Contains(d.Told[1].Often, "4999 before") || float64(len(d.Lanes[0].Marks)) > 100/near+1 || len(d.Lanes[0].Bars) != 1 {
		t.Errorf("%d rows, %d more, %d marks, %d bars", len(d.Told), d.More, len(d.Lanes[0].Marks), len(d.Lanes[0].Bars))
	}
}

// An API server that three balancers eject is shown once, in its own lane.
func TestEjectedOnce(t *testing.T) {
	var events []event.Event
	for i, what := range []string{"m1 eject", "m3 eject", "m1 admit", "m3 admit", "m1 eject"} {
		master, action, _ := strings.Cut(what, " ")
		events = append(events, entry{Time: now.Add(time.Duration(i-10) * time.Second), Master: master, Unit: "backend:m2", Action: action, Reason: "no answer"})
	}
	d := timeline(events, []string{"m1", "m2", "m3"}, now.Add(-time.Hour), now)
	if len(d.Told) != 1 || d.Told[0].Master != "m2" || !strings.Contains(d.Told[0].Text, "avoid its API server") || !strings.Contains(d.Told[0].Often, "and 1 before") {
		t.Errorf("%+v", d.Told)
	}
}

// The events show when the problem behind a reason began, if it has not ended since.
func TestSinceWhen(t *testing.T) {
	var events []event.Event
	for i, what := range []string{
		"m1 backend:m2 eject", "m3 backend:m2 eject", "m1 backend:m3 eject", "m1 backend:m3 admit",
		"m1 podmaster@s holds", "m2 podmaster@s ended", "m1 podmaster@s ended", "m1 podmaster@s ended",
		"m3 hactl-lb ended", "m3 hactl-lb active",
	} {
		f := strings.Fields(what)
		events = append(events, entry{Time: now.Add(time.Duration(i) * time.Second), Master: f[0], Unit: f[1], Action: f[2]})
	}
	events = append(events, entry{Time: now.Add(2 * series), Master: "m3", Unit: "hactl-lb", Action: "ended"})
	open := ongoing(events)
	for x, want := range map[status.Reason]time.Duration{
		{Code: status.CodeMasterUnreachable, Object: "m2"}:                0,
		{Code: status.CodeAPIServerNotReady, Object: "m3/kube-apiserver"}: -1,
		{Code: status.CodeSingletonNoHolder, Object: "s"}:                 6 * time.Second,
		{Code: status.CodeProcessNotActive, Object: "m2/podmaster@s"}:     5 * time.Second,
		{Code: status.CodeProcessFlapping, Object: "m1/podmaster@s"}:      6 * time.Second,
		{Code: status.CodeProcessFlapping, Object: "m3/hactl-lb"}:         2 * series,
	} {
		if got, known := open[key(x)]; known != (want >= 0) || known && got.Sub(now) != want {
			t.Errorf("%s of %s: %v, %v", x.Code, x.Object, got, known)
		}
	}
}

// For a silent master, only the time since its last sign of life is unknown.
func TestDarkSinceItFellSilent(t *testing.T) {
	events := []event.Event{
		{Time: now.Add(-45 * time.Minute), Master: "m2", Unit: "u", Action: "ended"},
		{Time: now.Add(-15 * time.Minute), Master: "m1", Unit: "backend:m2", Action: "eject"},
	}
	for want, known := range map[float64][]event.Event{75: events, 25: events[:1], 0: nil} {
		d := timeline(known, []string{"m1", "m2"}, now.Add(-time.Hour), now)
		d.markUnknown([]string{"m2"}, known, ongoing(known))
		if d.Lanes[0].Known != 100 || d.Lanes[1].Known != want {
			t.Errorf("%d events: known until %v, want %v", len(known), d.Lanes[1].Known, want)
		}
	}
}

// A master that fell silent while it led etcd is not shown as leading until now.
func TestASilentLeaderIsUnknown(t *testing.T) {
	events := []event.Event{
		{Time: now.Add(-45 * time.Minute), Master: "m2", Unit: "hactl-etcd", Action: "leads"},
		{Time: now.Add(-15 * time.Minute), Master: "m1", Unit: "backend:m2", Action: "eject"},
	}
	d := timeline(events, []string{"m1", "m2"}, now.Add(-time.Hour), now)
	d.markUnknown([]string{"m2"}, events, ongoing(events))
	if bars := d.Lanes[1].Bars; len(bars) != 1 || bars[0].At != 25 || bars[0].Width != 50 {
		t.Errorf("%+v", bars)
	}
}
