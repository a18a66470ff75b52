package watchdog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
)

// Decision is an action that differs from the last one, or the result of a restart.
type Decision struct {
	At     time.Time `json:"at"`
	Unit   string    `json:"unit"`
	Action Action    `json:"action"`
	Error  string    `json:"error,omitempty"` // of the last failed probe; with Done, of the restart
	// Done means that this is not the decision, but the result of its restart, which took Took.
	Done bool          `json:"done,omitempty"`
	Took time.Duration `json:"-"`
}

// TargetStatus is the status of a unit.
type TargetStatus struct {
	Unit      string      `json:"unit"`
	Action    Action      `json:"action"`
	Since     time.Time   `json:"since"` // of Action
	PID       int         `json:"pid"`
	Fails     int         `json:"fails"`               // failures that count now
	LastError string      `json:"lastError,omitempty"` // of the last probe that failed
	Restarts  []time.Time `json:"restarts,omitempty"`  // by the watchdog, within the window
	Paused    bool        `json:"paused,omitempty"`
	Ended     time.Time   `json:"-"` // when a process last ended by itself, within the window
}

// Status is the watchdog's status.
type Status struct {
	Paused bool             `json:"paused"`           // for all units
	Pauses map[string]Pause `json:"pauses,omitempty"` // by unit; "": all
	Units  []TargetStatus   `json:"units"`
	// Sick are the sick dependencies, with their errors.
	Sick map[string]string `json:"sick,omitempty"`
	// Decisions are the last decisions, oldest first.
	Decisions []Decision `json:"decisions,omitempty"`
	// Notices are the notices that are on.
	Notices []NoticeStatus `json:"notices,omitempty"`
}

// NoticeStatus is a Notice that is on.
type NoticeStatus struct {
	Name   string    `json:"name"`
	Reason Reason    `json:"reason"`
	Detail string    `json:"detail"`
	Since  time.Time `json:"since"`
}

// maxDecisions is how many decisions Status keeps.
const maxDecisions = 100

// Status returns the latest status, and a channel that is closed when it changes.
func (w *Watchdog) Status() (Status, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	s := Status{Paused: w.pausedNow("", now), Pauses: maps.Clone(w.pauses), Sick: maps.Clone(w.sick), Decisions: slices.Clone(w.decisions)}
	for _, t := range w.targets {
		s.Units = append(s.Units, TargetStatus{
			Unit: t.Unit, Action: t.action, Since: t.since, PID: t.history.PID,
			Fails: max(t.history.Fails, t.history.Stops), LastError: t.lastErr,
			Restarts: t.history.recent(w.cfg.Policy.Window, now), Paused: w.pausedNow(t.Unit, now), Ended: t.history.lastEnd(),
		})
	}
	for _, n := range w.notices {
		if n.action.Kind != None {
			s.Notices = append(s.Notices, NoticeStatus{Name: n.Unit, Reason: n.notice, Detail: n.action.Detail, Since: n.since})
		}
	}
	return s, w.changed.Next()
}

// announce sets t's action to a. It logs and counts a new kind or reason. The caller holds mu.
func (w *Watchdog) announce(t *target, a Action, now time.Time) {
	before := t.action
	t.action = a
	if before == a {
		return
	}
	w.changed.Notify()
	if before.Kind == a.Kind && before.Reason == a.Reason && a.Kind != Restart {
		return // only the detail has changed
	}
	t.since = now
	w.metrics.actions.WithLabelValues(t.Unit, string(a.Kind), string(a.Reason)).Inc()
	d := Decision{At: now, Unit: t.Unit, Action: a}
	level := slog.LevelInfo
	if a.Kind != None {
		d.Error, level = t.cause, slog.LevelWarn
	}
	w.decisions = append(w.decisions, d)
	if n := len(w.decisions); n > maxDecisions {
		w.decisions = slices.Clone(w.decisions[n-maxDecisions:])
	}
	w.notifyDecided(d)
	w.log.Log(context.Background(), level, "decision", "unit", t.Unit, "action", a.Kind, "reason", a.Reason, "detail", a.Detail, "err", d.Error)
}

// notifyDecided calls Config.Decided. The caller holds mu.
func (w *Watchdog) notifyDecided(d Decision) {
	if w.cfg.Decided != nil {
		w.cfg.Decided(d)
	}
}

// setSick records the dependencies that a round has checked, and logs changes.
func (w *Watchdog) setSick(checked map[string]string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, err := range checked {
		switch was := w.sick[name]; {
		case err != "" && was == "":
			w.log.Warn("dependency is sick", "dependency", name, "err", err)
			w.changed.Notify()
		case err == "" && was != "":
			w.log.Info("dependency is healthy again", "dependency", name)
			w.changed.Notify()
		}
		w.sick[name] = err
		if err == "" {
			delete(w.sick, name)
		}
	}
}

// savedState is the content of Config.StateFile.
type savedState struct {
	Pauses   map[string]Pause       `json:"pauses,omitempty"`
	Restarts map[string][]time.Time `json:"restarts"`
}

// keep is save for the loop. If it fails, it logs that, and the watchdog continues.
func (w *Watchdog) keep() {
	if err := w.save(); err != nil {
		w.log.Error("save the watchdog's state", "err", err)
	}
}

// save writes the state file, if there is one.
func (w *Watchdog) save() error {
	if w.cfg.StateFile == "" {
		return nil
	}
	w.saving.Lock()
	defer w.saving.Unlock()
	w.mu.Lock()
	k := savedState{Pauses: maps.Clone(w.pauses), Restarts: map[string][]time.Time{}}
	for _, t := range w.targets {
		if len(t.history.Restarts) > 0 {
			k.Restarts[t.Unit] = t.history.Restarts
		}
	}
	w.mu.Unlock()
	if err := jsonfile.Compact.MkdirWrite(w.cfg.StateFile, k); err != nil {
		return fmt.Errorf("save the watchdog's state: %w", err)
	}
	return nil
}

// load reads the state file. If that fails, the watchdog begins with its full budget.
func (w *Watchdog) load() {
	if w.cfg.StateFile == "" {
		return
	}
	k, err := readSavedState(w.cfg.StateFile)
	if err != nil {
		w.log.Error("the watchdog's state is lost", "err", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.Copy(w.pauses, k.Pauses)
	for _, t := range w.targets {
		t.history.Restarts = slices.Concat(k.Restarts[t.Unit], t.history.Restarts)
	}
}

func readSavedState(path string) (savedState, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return savedState{}, nil
	}
	if err != nil {
		return savedState{}, err
	}
	var k savedState
	if err := json.Unmarshal(b, &k); err != nil {
		return savedState{}, fmt.Errorf("%s: %w", path, err)
	}
	for _, restarts := range k.Restarts {
		slices.SortFunc(restarts, time.Time.Compare)
	}
	return k, nil
}
