package repair

import (
	"cmp"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/watchdog"
)

// Report returns the watchdog's state for hactl status.
func (w *Watchdog) Report() *status.Watchdog {
	s, _ := w.Status()
	out := &status.Watchdog{Paused: s.Paused, Targets: []status.WatchTarget{}}
	for _, u := range s.Units {
		state := "ok"
		if u.Fails > 0 {
			state = "failing"
		}
		if u.Action.Kind != watchdog.None {
			state = string(u.Action.Kind)
		}
		t := status.WatchTarget{Name: u.Unit, State: state, Reason: u.Action.String(), Paused: u.Paused && !s.Paused}
		if held(u.Action) {
			t.Held, t.Cause, t.Detail = true, u.Action.Reason, u.Action.Detail
		}
		out.Targets = append(out.Targets, t)
	}
	for _, n := range s.Notices {
		stored, _ := w.space.Load(n.Name)
		facts, _ := stored.(status.NoticeFacts)
		out.Notices = append(out.Notices, status.WatchNotice{Name: n.Name, Code: noticeCode(n.Reason), Text: n.Detail, Since: n.Since, NoticeFacts: facts})
	}
	return out
}

// noticeCode is the status's code for a notice.
func noticeCode(r watchdog.Reason) string {
	switch r {
	case watchdog.ClockSkew:
		return status.CodeClockSkew
	case notRenewed:
		return status.CodeCertificateOverdue
	default:
		return status.CodeDiskLow
	}
}

// held reports whether the watchdog wants to restart a unit but may not. Waiting for a failed
// dependency, or for the supervisor's answer, does not count.
func held(a watchdog.Action) bool {
	forbidden := a.Reason == watchdog.BudgetUsed || a.Reason == watchdog.Refused || a.Reason == watchdog.Paused
	return a.Kind == watchdog.Hold && forbidden
}

// decided turns a watchdog decision into an event.
func decided(d watchdog.Decision) event.Event {
	e := event.Event{
		Time: d.At, Source: sourceWatchdog, Unit: cmp.Or(d.Unit, "*"), Action: string(d.Action.Kind), Reason: string(d.Action.Reason), Detail: d.Action.Detail,
	}
	switch {
	case d.Done:
		e.Took, e.Result = d.Took.Seconds(), cmp.Or(d.Error, "ok")
	case d.Action.Kind == watchdog.Restart:
		e.Result = "begun"
		fallthrough
	default:
		if d.Error != "" && d.Error != e.Detail {
			if e.Detail != "" {
				e.Detail += ": "
			}
			e.Detail += d.Error
		}
	}
	return e
}
