package event

import (
	"slices"
	"strings"
	"time"
)

// Event is one decision or action, with its result.
type Event struct {
	Time   time.Time `json:"time"`             // by the master's clock
	Master string    `json:"master"`           // where
	Source string    `json:"source"`           // what decided: "watchdog", "supervisor", "command", …
	By     string    `json:"by,omitempty"`     // the person who typed the command
	Unit   string    `json:"unit"`             // the subject: a unit, "host", "disk:/var/lib/hactl", …
	Action string    `json:"action"`           // what was done or decided: "restart", "hold", "warn", "none", …
	Reason string    `json:"reason"`           // why, in a fixed wording of the source
	Detail string    `json:"detail,omitempty"` // for people: "3 of 3", until when, an error
	Result string    `json:"result,omitempty"` // "ok", or what went wrong; empty if nothing had to be done
	Took   float64   `json:"tookSeconds,omitempty"`
}

// Query selects events. The zero value selects all.
type Query struct {
	After time.Time // only events after this time
	// Unit selects the events of a unit, and the commands that begin with it: "backup" also
	// selects `hactl backup save`. A trailing "*" matches any ending.
	Unit  string
	Limit int // at most this many, the latest ones; 0: all
}

// Match reports whether q selects e, apart from Limit.
func (q Query) Match(e Event) bool {
	if !e.Time.After(q.After) {
		return false
	}
	if prefix, ok := strings.CutSuffix(q.Unit, "*"); ok {
		return strings.HasPrefix(e.Unit, prefix)
	}
	isCommand := e.Source == "command" && strings.HasPrefix(e.Action, q.Unit+" ")
	return q.Unit == "" || e.Unit == q.Unit || isCommand
}

// Sort orders events of several masters by time.
func Sort(events []Event) {
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
}

// AsFound is the Reason of a role that a unit already had when the agent started.
const AsFound = "as found"

// Sources of events that several parts of the agent record.
const (
	SourceMembership   = "membership"
	SourceCertificates = "certificates"
)

// ResultOf returns the Result of an event about an action that has returned err.
func ResultOf(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}
