package dashboard

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// drawing shows the events of a period, in one lane for each master, and as a list in words.
type drawing struct {
	Lanes []lane
	Ticks []tick
	Told  []eventView // newest first
	Older []eventView // those before, which are folded away
	More  int         // how many are left out of these, too

	from, to time.Time
}

type lane struct {
	Name  string
	Known float64 // the place until which events are known
	Bars  []bar
	Marks []mark
}

// bar is a period in a lane. At and Width are percentages of the lane's width.
type bar struct {
	At, Width float64
	Kind      string // "leads", "down"
	Title     string
}

type mark struct {
	At    float64
	Sign  string
	Tone  status.Tone
	Title string // one line for each event
}

type tick struct {
	At   float64
	Text string
}

type eventView struct {
	Time   time.Time
	Master string
	Text   string
	Tone   status.Tone
	Often  string // how often the same happened before; empty: never

	same string // equal for repetitions of a problem; empty: not a problem
}

const (
	// near is the distance, in percent, below which marks of one lane are merged.
	near = 2
	// rows is the most that Told has, and olderRows the most that Older has.
	rows      = 60
	olderRows = 940
	// handOver is how soon another master takes over in an orderly hand-over.
	handOver = 10 * time.Second
	// seen is the least width with which a bar can be seen.
	seen = 0.35
)

// timeline draws the events between from and to. Earlier ones give the state at from. It is pure.
func timeline(events []event.Event, masters []string, from, to time.Time) drawing {
	d := drawing{from: from, to: to}
	events = mergeEjections(events)
	for _, e := range events { // masters that have left get lanes, too
		if !slices.Contains(masters, e.Master) && !e.Time.Before(from) {
			masters = append(slices.Clone(masters), e.Master)
		}
	}
	lanes := make(map[string]*lane, len(masters))
	d.Lanes = make([]lane, len(masters))
	for i, m := range masters {
		d.Lanes[i].Name, d.Lanes[i].Known, lanes[m] = m, 100, &d.Lanes[i]
	}
	for _, o := range findPeriods(events, to) {
		l := lanes[o.master]
		if l == nil || o.until.Before(from) {
			continue
		}
		at := d.place(o.since)
		l.Bars = append(l.Bars, bar{At: at, Width: max(seen, d.place(o.until)-at), Kind: o.kind, Title: o.title})
	}
	next := followed(events)
	upgrades := slices.DeleteFunc(slices.Clone(events), func(e event.Event) bool { return e.Source != "upgrade" })
	for i, e := range events {
		l := lanes[e.Master]
		if l == nil || e.Time.Before(from) || e.Time.After(to) {
			continue
		}
		text, sign, tone := describeEvent(e, next[i])
		if text == "" {
			continue
		}
		same := ""
		if tone != status.ToneGood {
			same = strings.Join([]string{e.Master, e.Unit, e.Action, e.Reason}, "\x00")
		}
		d.Told = append(d.Told, eventView{Time: e.Time, Master: e.Master, Text: text, Tone: tone, same: same})
		if ofUpgrade := next[i] > 0 && e.Action != "yields" && upgraded(e, upgrades); sign == "" || ofUpgrade {
			continue // an upgrade restarts processes: its own mark says enough
		}
		l.add(mark{At: d.place(e.Time), Sign: sign, Tone: tone, Title: e.Time.Format("15:04:05 ") + text})
	}
	slices.Reverse(d.Told)
	all := once(d.Told)
	shown, kept := min(len(all), rows), min(len(all), rows+olderRows)
	d.Told, d.Older, d.More = all[:shown], all[shown:kept], len(all)-kept
	d.Ticks = ticks(from, to)
	return d
}

func (d *drawing) place(t time.Time) float64 {
	return min(100, max(0, 100*float64(t.Sub(d.from))/float64(d.to.Sub(d.from))))
}

// sign explains a sign or a kind of line in the lanes.
type sign struct{ Sign, Kind, Means string }

var signs = []sign{
	{"", "leads", "leads etcd"}, {"", "down", "a process was not running"}, {"", "dark", "unknown"},
	{"★", "", "became etcd's leader"}, {"◆", "", "took over a singleton, such as the scheduler, or the virtual IP"},
	{"▼", "", "stopped leading etcd or running a singleton"},
	{"✕", "", "a process exited"}, {"⟳", "", "hactl restarted a process"}, {"‖", "", "hactl did not restart a process"},
	{"⊘", "", "load balancers avoided its API server"}, {"➜", "", "drained: clients go elsewhere"}, {"▣", "", "backup or test restore"},
	{"✎", "", "new certificates or keys"}, {"⇧", "", "upgrade"}, {"△", "", "warning"}, {"!", "", "failed"}, {"●", "", "anything else"},
}

// works are the signs of planned work, by how the source and the action begin.
var works = []struct{ begins, sign string }{
	{"command lb drain", "➜"}, {"watchdog drain", "➜"}, {"drill drain", "➜"},
	{"backup ", "▣"}, {"command backup save", "▣"},
	{"certificates issue", "✎"}, {"rotation ", "✎"}, {"command cert ", "✎"}, {"command secrets ", "✎"},
	{"upgrade ", "⇧"}, {"command upgrade ", "⇧"},
}

func workSign(e event.Event) string {
	for _, w := range works {
		if strings.HasPrefix(e.Source+" "+e.Action, w.begins) {
			return w.sign
		}
	}
	return "●"
}

// upgraded reports whether a process of e's master was being upgraded at that time.
func upgraded(e event.Event, upgrades []event.Event) bool {
	return slices.ContainsFunc(upgrades, func(u event.Event) bool {
		ago := u.Time.Sub(e.Time).Seconds()
		return u.Master == e.Master && ago >= 0 && ago <= u.Took
	})
}

// Key explains the signs and lines that are in the lanes.
func (d drawing) Key() []sign {
	there := map[string]bool{}
	for _, l := range d.Lanes {
		there["dark"] = there["dark"] || l.Known < 100
		for _, b := range l.Bars {
			there[b.Kind] = true
		}
		for _, m := range l.Marks {
			there[m.Sign] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(signs), func(s sign) bool { return !there[s.Sign+s.Kind] })
}

// markUnknown marks the time for which the events of the unreachable masters are unknown. It begins when the
// others stopped sending them clients, or with their last event if that is later.
func (d *drawing) markUnknown(silent []string, events []event.Event, open map[string]time.Time) {
	for i := range d.Lanes {
		l := &d.Lanes[i]
		if !slices.Contains(silent, l.Name) {
			continue
		}
		since := open["clients of "+l.Name]
		for _, e := range events {
			if e.Master == l.Name && e.Time.After(since) {
				since = e.Time
			}
		}
		l.Known = min(99, d.place(since)) // short ones must be visible, too
		for j := range l.Bars {           // nobody knows whether it still leads, or is still down
			b := &l.Bars[j]
			b.Width = min(b.Width, max(seen, l.Known-b.At))
		}
	}
}

// once merges the repetitions of a problem into one row, at the time of the latest.
func once(all []eventView) []eventView {
	type before struct {
		row, times int
	}
	seen := map[string]*before{}
	var rows []eventView
	for _, t := range all { // newest first
		b := seen[t.same]
		if b == nil || t.same == "" {
			seen[t.same] = &before{row: len(rows)}
			rows = append(rows, t)
			continue
		}
		b.times++
		rows[b.row].Often = fmt.Sprintf("and %d before, since %s", b.times, t.Time.Format("Jan 2 15:04"))
	}
	return rows
}

// ticks are round times: minutes, hours or days.
func ticks(from, to time.Time) []tick {
	every, layout := 24*time.Hour, "Jan 2"
	for _, d := range []time.Duration{time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour, 4 * time.Hour} {
		if to.Sub(from) <= 6*d {
			every, layout = d, "15:04"
			break
		}
	}
	var all []tick
	for t := to.Truncate(every); !t.Before(from); t = t.Add(-every) {
		all = append(all, tick{100 * float64(t.Sub(from)) / float64(to.Sub(from)), t.Format(layout)})
	}
	return all
}

// mergeEjections shows an ejected API server once, on its own master, instead of once per balancer: from the
// first balancer that ejects it until none does.
func mergeEjections(events []event.Event) []event.Event {
	all := make([]event.Event, 0, len(events))
	by := map[string]map[string]bool{} // the balancers that eject it, by API server
	for _, e := range events {
		name, is := strings.CutPrefix(e.Unit, "backend:")
		if !is {
			all = append(all, e)
			continue
		}
		if by[name] == nil {
			by[name] = map[string]bool{}
		}
		before := len(by[name])
		if e.Action == "eject" {
			by[name][e.Master] = true
		} else {
			delete(by[name], e.Master)
		}
		if (before == 0) != (len(by[name]) == 0) {
			e.Master = name
			all = append(all, e)
		}
	}
	return all
}

// add adds a mark, or merges it with one that is already near its place. The more serious sign stays.
func (l *lane) add(m mark) {
	if n := len(l.Marks); n > 0 && m.At-l.Marks[n-1].At < near {
		last := &l.Marks[n-1]
		last.Title += "\n" + m.Title
		if severity(m.Tone) > severity(last.Tone) {
			last.Sign, last.Tone = m.Sign, m.Tone
		}
		return
	}
	l.Marks = append(l.Marks, m)
}

func severity(t status.Tone) int {
	return slices.Index([]status.Tone{status.ToneUnknown, status.ToneGood, status.ToneWarning, status.ToneBad}, t)
}

// period is a period in which a master led etcd, or a unit did not run.
type period struct {
	master, kind, title string
	since, until        time.Time
}

// findPeriods finds the periods in which a master led etcd, and those in which a unit did not run.
func findPeriods(events []event.Event, now time.Time) []period {
	var out []period
	down := map[string]int{} // master and unit → index
	leads := -1
	for _, e := range events {
		key := e.Master + " " + e.Unit
		i, isDown := down[key]
		switch {
		case e.Action == "leads" && leads >= 0 && out[leads].master == e.Master:
			out[leads].title = "leads etcd, " + e.Detail
		case e.Action == "leads":
			if leads >= 0 {
				out[leads].until = e.Time
			}
			leads = len(out)
			out = append(out, period{e.Master, "leads", "leads etcd, " + e.Detail, e.Time, now})
		case e.Action == "yields" && leads >= 0 && e.Master == out[leads].master && e.Unit == "hactl-etcd":
			out[leads].until, leads = e.Time, -1
		case e.Action == "ended" && !isDown:
			down[key] = len(out)
			out = append(out, period{e.Master, "down", e.Unit + " was not running: " + e.Reason, e.Time, now})
		case e.Action == "active" && isDown:
			out[i].until = e.Time
			delete(down, key)
		}
	}
	return out
}

// followed returns, for each event, how long it took until its effect was over: the unit ran again,
// or another master had taken over. Zero: it is not over.
func followed(events []event.Event) []time.Duration {
	out := make([]time.Duration, len(events))
	next := map[string]time.Time{}
	for i, e := range slices.Backward(events) {
		here, anywhere := e.Master+" "+e.Unit, "* "+e.Unit
		switch e.Action {
		case "active", "admit":
			next[here] = e.Time
		case "leads", "holds":
			next[anywhere] = e.Time
		case "ended", "eject":
			if t, ok := next[here]; ok {
				out[i] = max(1, t.Sub(e.Time))
			}
		case "yields":
			if t, ok := next[anywhere]; ok {
				out[i] = max(1, t.Sub(e.Time))
			}
		}
	}
	// A master that was frozen or cut off yields only after another has taken over.
	holder := map[string]string{}
	for i, e := range events {
		switch now := holder[e.Unit]; {
		case e.Action == "leads", e.Action == "holds":
			holder[e.Unit] = e.Master
		case e.Action == "yields" && now != "" && now != e.Master:
			out[i] = 1
		}
	}
	return out
}
