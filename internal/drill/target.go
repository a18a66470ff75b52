package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/process"
)

// Path is where an agent accepts a Request (POST), and ends its failure (DELETE).
const Path = "/v1/drill"

// unitStops is how long a unit may take to stop, or to start.
const unitStops = 2 * time.Minute

// longest is how long a failure may last.
const longest = 10 * time.Minute

// ErrBusy is returned by Do while an earlier failure has not ended.
var ErrBusy = errors.New("a drill is in progress on this master")

// Action is what is done to a unit, or to a machine.
type Action string

// The actions.
const (
	Kill   Action = "kill"   // SIGKILL for all its processes; its supervisor starts it again
	Freeze Action = "freeze" // SIGSTOP, as when it hangs
	Stop   Action = "stop"   // cleanly, until Heal
	Drain  Action = "drain"  // this master's balancer sends no new connections to an API server

	// Of a singleton's program without its podmaster, or of the podmaster alone. They are actions of
	// their own, so that the agents of older releases refuse them.
	KillProgram     Action = "kill-program"
	FreezeProgram   Action = "freeze-program"
	KillPodmaster   Action = "kill-podmaster"
	FreezePodmaster Action = "freeze-podmaster"

	// Of a whole machine: see Machine.
	CutNetwork  Action = "cut-network"
	SlowNetwork Action = "slow-network"
	FillDisk    Action = "fill-disk"
	CutPower    Action = "cut-power"
)

// Request tells a master's agent to cause a failure, and to end it automatically after a time.
type Request struct {
	Drill   string  `json:"drill"` // its name, for the events
	Action  Action  `json:"action"`
	Unit    string  `json:"unit"`       // for Drain the backend's name, "host" for a machine
	Seconds float64 `json:"forSeconds"` // after which the agent ends it automatically
	By      string  `json:"by,omitempty"`
	Reason  string  `json:"reason,omitempty"`

	Until time.Time `json:"until,omitzero"` // the agent sets it
}

// Host is the master of a Target.
type Host struct {
	File  string // stores the request until the failure has ended
	Units units.Manager
	// Balancer is the one of this master.
	Balancer interface {
		DrainSafely(ctx context.Context, backend string) error
		Undrain(ctx context.Context, backend string) error
	}
	// Machine is a Machine, or Shared.
	Machine interface {
		Harm(ctx context.Context, a Action, atMost time.Duration) error
		Heal(ctx context.Context, a Action) error
	}
	Own    string // the unit that runs the Target; it only fails after the request has been answered
	Record func(event.Event)
	Logger *slog.Logger
}

// Target causes and ends failures on its master.
type Target struct {
	Host
	mu       sync.Mutex
	ordered  chan struct{}
	unhealed bool // the last attempt to end the failure has failed
}

// NewTarget starts nothing: Run does.
func NewTarget(h Host) *Target { return &Target{Host: h, ordered: make(chan struct{}, 1)} }

// Do causes a failure. It returns ErrBusy if there already is one.
func (t *Target) Do(ctx context.Context, o Request) error {
	d := time.Duration(o.Seconds * float64(time.Second))
	if d <= 0 || d > longest {
		return fmt.Errorf("a drill can last up to %v, not %v", longest, d)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch old, err := t.read(); {
	case err != nil:
		return err
	case old != nil:
		return ErrBusy
	}
	o.Until = time.Now().Add(d).UTC()
	if err := jsonfile.Compact.Write(t.File, o); err != nil {
		return err
	}
	latest.Wake(t.ordered)
	hitsAgent := o.Unit == t.Own && o.Action != Drain
	if hitsAgent || o.Action == CutPower {
		t.recordEvent(o, string(o.Action), nil) // afterwards it could not be recorded
		time.AfterFunc(answered, func() {
			if err := t.Harm(context.WithoutCancel(ctx), o); err != nil {
				t.recordEvent(o, string(o.Action), err)
			}
		})
		return nil
	}
	err := t.Harm(ctx, o)
	if err != nil {
		err = errors.Join(err, t.heal(ctx, o))
	}
	t.recordEvent(o, string(o.Action), err)
	return err
}

// answered is how long the answer to a request, and its event, take to leave this process.
const answered = 200 * time.Millisecond

// Harm causes the failure of a request.
func (h Host) Harm(ctx context.Context, o Request) error {
	switch o.Action {
	case Kill:
		return h.Units.Signal(ctx, o.Unit, syscall.SIGKILL)
	case Freeze:
		return h.Units.Signal(ctx, o.Unit, syscall.SIGSTOP)
	case KillProgram:
		return h.signalProgram(ctx, o.Unit, syscall.SIGKILL)
	case FreezeProgram:
		return h.signalProgram(ctx, o.Unit, syscall.SIGSTOP)
	case KillPodmaster:
		return h.signalFrom(ctx, o.Unit, signalOne, syscall.SIGKILL)
	case FreezePodmaster:
		return h.signalFrom(ctx, o.Unit, signalOne, syscall.SIGSTOP)
	case Stop:
		return h.Units.Stop(ctx, o.Unit)
	case Drain:
		return h.Balancer.DrainSafely(ctx, o.Unit)
	case CutNetwork, SlowNetwork, FillDisk, CutPower:
		return h.Machine.Harm(ctx, o.Action, time.Until(o.Until))
	default:
		return fmt.Errorf("there is no drill %q", o.Action)
	}
}

func signalOne(pid int, sig syscall.Signal) (int, error) { return 1, syscall.Kill(pid, sig) }

// signalProgram signals the program of a podmaster: the one in its static pod, or the child of its guard.
func (h Host) signalProgram(ctx context.Context, unit string, sig syscall.Signal) error {
	if pods, ok := h.Units.(interface{ Program(unit string) int }); ok {
		if pid := pods.Program(unit); pid != 0 {
			return syscall.Kill(pid, sig)
		}
	}
	return h.signalFrom(ctx, unit, process.SignalGrandchildren, sig)
}

// signalFrom calls send for the main process of a unit. send returns how many processes got the signal.
func (h Host) signalFrom(ctx context.Context, unit string, send func(pid int, sig syscall.Signal) (int, error), sig syscall.Signal) error {
	all, err := h.Units.Units(ctx)
	if err != nil {
		return err
	}
	sent := 0
	for _, u := range all {
		if u.Name == unit && u.MainPID != 0 {
			sent, err = send(u.MainPID, sig)
		}
	}
	if sent == 0 && err == nil {
		err = fmt.Errorf("the process of %s: %w", unit, units.ErrNotRunning)
	}
	return err
}

// Heal ends the failure of a request, even if Harm was only partly successful.
func (h Host) Heal(ctx context.Context, o Request) error {
	switch o.Action {
	case Freeze, FreezeProgram, FreezePodmaster:
		return unlessGone(h.Units.Signal(ctx, o.Unit, syscall.SIGCONT))
	case Stop:
		if err := h.Units.Start(ctx, o.Unit); !errors.Is(err, units.ErrNoUnit) {
			return err
		}
		return nil
	case Drain:
		return h.Balancer.Undrain(ctx, o.Unit)
	case CutNetwork, SlowNetwork, FillDisk, CutPower:
		return h.Machine.Heal(ctx, o.Action)
	default: // the supervisor starts what was killed
		return nil
	}
}

// unlessGone returns err, unless it says that there is no process to repair any more.
func unlessGone(err error) error {
	if errors.Is(err, units.ErrNotRunning) || errors.Is(err, units.ErrNoUnit) {
		return nil
	}
	return err
}

// Heal ends the failure, if there is one.
func (t *Target) Heal(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	o, err := t.read()
	if err != nil || o == nil {
		return err
	}
	err = t.heal(ctx, *o)
	// It is tried again each second, which must not displace all other events.
	if err == nil || !t.unhealed {
		t.recordEvent(*o, healAction, err)
	}
	if err != nil && !t.unhealed {
		t.Logger.Error("a drill cannot be ended yet", "unit", o.Unit, "err", err)
	}
	t.unhealed = err != nil
	return err
}

func (t *Target) heal(ctx context.Context, o Request) error {
	if err := t.Host.Heal(ctx, o); err != nil {
		return err
	}
	return os.Remove(t.File)
}

// Run ends overdue failures until ctx ends: those that the command has not ended, and those that an earlier
// process of the agent has caused.
func (t *Target) Run(ctx context.Context) error {
	for {
		t.mu.Lock()
		o, err := t.read()
		t.mu.Unlock()
		if err != nil {
			t.Logger.Error("cannot tell whether a drill has to be ended", "err", err)
		}
		var due <-chan time.Time
		if o != nil {
			due = time.After(max(time.Second, time.Until(o.Until)))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.ordered:
		case <-due:
			_ = t.Heal(ctx) // it has said why, and the request stays for the next round
		}
	}
}

// read returns the request whose failure has not ended; nil: there is none.
func (t *Target) read() (*Request, error) {
	o, err := jsonfile.Read[Request](t.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return &o, err
}

// The words in a drill's events. The action of the first one is that of the request.
const (
	eventSource = "drill"
	healAction  = "heal"
	resultOK    = "ok"
)

func (t *Target) recordEvent(o Request, action string, err error) {
	e := event.Event{Source: eventSource, Unit: o.Unit, Action: action, Reason: o.Drill, Detail: o.Reason, By: o.By, Result: resultOK}
	if err != nil {
		e.Result = err.Error()
	}
	t.Record(e)
}

// ServeHTTP accepts orders at Path. It finishes what it has begun, even if the client does not wait.
func (t *Target) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), unitStops)
	defer cancel()
	err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(unitStops))
	var o Request
	switch {
	case err != nil:
	case r.Method == http.MethodDelete:
		err = t.Heal(ctx)
	default:
		if err = json.NewDecoder(r.Body).Decode(&o); err == nil {
			err = t.Do(ctx, o)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	answer := struct {
		Error string `json:"error,omitempty"`
	}{}
	if err != nil {
		answer.Error = err.Error()
		w.WriteHeader(http.StatusConflict)
	}
	_ = json.NewEncoder(w).Encode(answer) // the client may be gone
}
