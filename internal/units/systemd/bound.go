package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/units"
)

// BindConfig describes a unit that can only run while podmaster permits it.
type BindConfig struct {
	Unit string // with or without ".service"
	// StopTimeout is how long the unit may take to stop before systemd kills it. The default is
	// 10s.
	StopTimeout time.Duration
	Logger      *slog.Logger // nil: nothing is logged
}

// Bound is a unit that can only run while its owner, this process, permits it.
//
// A drop-in in /run/systemd/system binds the unit. It can only start while the permit exists, a
// file that the owner writes, so neither an administrator nor a dependency nor a boot can start
// it. It never restarts by itself. If the owner's own unit ends for any reason, systemd stops the
// bound one. If that stop hangs, End kills it.
type Bound struct {
	m       *Manager
	name    string // without ".service"
	own     string // the unit of this process; empty: none
	timeout time.Duration
	target  Target
}

// Target is what End needs to know about a unit. It can be passed to another process.
type Target struct {
	Unit  string `json:"unit"`  // without ".service"
	Group string `json:"group"` // its control group, relative to the root of the hierarchy
	File  string `json:"file"`  // the permit
}

// The directories of permits and of drop-ins. Both are empty after a boot.
const (
	permitDir = "/run/podmaster"
	dropInDir = "/run/systemd/system"
	// dropInName sorts after the user's own drop-ins, so that it overrides them.
	dropInName = "zz-podmaster.conf"
)

// ErrEnabled is returned for a unit that systemd would start at boot, without a permit.
var ErrEnabled = errors.New("is enabled, so every boot would start it without the lock")

// NewBound checks that the unit exists and can be bound. It changes nothing; Bind does.
func NewBound(ctx context.Context, cfg BindConfig) (*Bound, error) {
	cfg.StopTimeout = cmp.Or(cfg.StopTimeout, 10*time.Second)
	b := &Bound{name: strings.TrimSuffix(cfg.Unit, ".service"), timeout: cfg.StopTimeout}
	if !unitName.MatchString(b.name) || slices.Contains([]string{".socket", ".timer", ".target", ".mount", ".scope", ".slice", ".path"}, filepath.Ext(b.name)) {
		return nil, fmt.Errorf("unit %q: want NAME.service", cfg.Unit)
	}
	var err error
	if b.m, err = New(Config{Units: []string{b.name}, Logger: cfg.Logger}); err != nil {
		return nil, err
	}
	if err := b.check(ctx); err != nil {
		b.m.Close()
		return nil, err
	}
	return b, nil
}

// Close ends the connection to systemd.
func (b *Bound) Close() { b.m.Close() }

// properties returns those of the unit, and the connection over which they came.
func (b *Bound) properties(ctx context.Context) (*dbus.Conn, map[string]any, error) {
	conn, err := b.m.bus(ctx)
	if err != nil {
		return nil, nil, err
	}
	props, err := conn.GetAllPropertiesContext(ctx, FileName(b.name))
	if err != nil {
		return nil, nil, fmt.Errorf("ask for %s: %w", b.name, err)
	}
	return conn, props, nil
}

// check returns an error unless the installed unit can be bound. It also sets own and target.
func (b *Bound) check(ctx context.Context) error {
	conn, props, err := b.properties(ctx)
	if err != nil {
		return err
	}
	str := func(k string) string { s, _ := props[k].(string); return s }
	switch load := str("LoadState"); {
	case load == "not-found":
		return fmt.Errorf("%s: %w", FileName(b.name), units.ErrNoUnit)
	case load != "loaded":
		return fmt.Errorf("%s is %s: see systemctl status %s", FileName(b.name), load, FileName(b.name))
	case str("UnitFileState") == "enabled", str("UnitFileState") == "enabled-runtime":
		return fmt.Errorf("%s %w", FileName(b.name), ErrEnabled)
	}
	own, err := conn.GetUnitNameByPID(ctx, uint32(os.Getpid()))
	if err == nil && strings.HasSuffix(own, ".service") {
		b.own = own
	}
	if b.own == FileName(b.name) {
		return fmt.Errorf("%s is this process's own unit", b.own)
	}
	b.target = Target{Unit: b.name, Group: groupOf(str("Slice"), FileName(b.name)), File: filepath.Join(permitDir, FileName(b.name))}
	return nil
}

// groupOf returns the control group of a unit in a slice: "a-b.slice" is in "a.slice".
func groupOf(slice, unit string) string {
	path := "/"
	if name := strings.TrimSuffix(slice, ".slice"); name != "" && name != "-" {
		parts := strings.Split(name, "-")
		for i := range parts {
			path = filepath.Join(path, strings.Join(parts[:i+1], "-")+".slice")
		}
	}
	return filepath.Join(path, unit)
}

// Own returns the unit of this process, to which Bind binds the other one. It is empty if systemd
// would not restart this process, for example in a login session.
func (b *Bound) Own() string { return b.own }

// Target returns what End needs.
func (b *Bound) Target() Target { return b.target }

// Bind writes the drop-in and loads it. It remains until the next boot, because a unit without
// its owner must not start.
func (b *Bound) Bind(ctx context.Context) error {
	conn, props, err := b.properties(ctx)
	if err != nil {
		return err
	}
	mode, _ := props["KillMode"].(string)
	file := dropInPath(b.name)
	text := dropIn(b.target, b.own, mode, b.timeout)
	if have, err := os.ReadFile(file); err == nil && string(have) == text {
		if again, _ := props["NeedDaemonReload"].(bool); !again {
			return nil
		}
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return fmt.Errorf("bind %s: %w", b.name, err)
	}
	if err := atomicfile.Write(file, []byte(text), 0o644); err != nil {
		return fmt.Errorf("bind %s: %w", b.name, err)
	}
	if err := conn.ReloadContext(ctx); err != nil {
		return fmt.Errorf("bind %s: reload systemd: %w", b.name, err)
	}
	return nil
}

func dropInPath(unit string) string { return filepath.Join(dropInDir, FileName(unit)+".d", dropInName) }

// dropIn returns the drop-in that binds a unit to its owner. It overrides kill modes that leave
// processes running, because they would continue after the term. The other two only differ in how
// processes are asked to stop.
func dropIn(t Target, own, killMode string, timeout time.Duration) string {
	var s strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&s, format+"\n", args...) }
	line("# Written by podmaster: this unit runs only while podmaster holds the lock. To use the unit without")
	line("# podmaster, stop podmaster, remove this file, and run systemctl daemon-reload.")
	line("[Unit]")
	if own != "" {
		// Without After=, so that both are stopped at the same time, and podmaster can wait for the
		// unit.
		line("BindsTo=%s", own)
	}
	line("AssertPathExists=%s", t.File)
	line("StartLimitIntervalSec=0")
	line("[Service]")
	line("EnvironmentFile=%s", t.File)
	line("Restart=no")
	if killMode != "mixed" && killMode != "control-group" {
		killMode = "control-group"
	}
	line("KillMode=%s", killMode)
	line("SendSIGKILL=yes")
	line("TimeoutStopSec=%s", seconds(timeout))
	line("TimeoutStopFailureMode=kill")
	return s.String()
}

// Permit allows everybody to start the unit, with env (KEY=value) added to its environment.
func (t Target) Permit(env []string) error {
	var text strings.Builder
	for _, kv := range env {
		k, v, _ := strings.Cut(kv, "=")
		if strings.ContainsAny(v, "\n\x00") {
			return fmt.Errorf("permit %s: %s has a line break", t.Unit, k)
		}
		fmt.Fprintf(&text, "%s=\"%s\"\n", k, strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`).Replace(v))
	}
	if err := os.MkdirAll(filepath.Dir(t.File), 0o700); err != nil {
		return fmt.Errorf("permit %s: %w", t.Unit, err)
	}
	if err := atomicfile.Write(t.File, []byte(text.String()), 0o600); err != nil {
		return fmt.Errorf("permit %s: %w", t.Unit, err)
	}
	return nil
}

// Start starts the unit, and returns when systemd knows the result. Without a permit it fails. It
// does not cancel a queued stop of the unit or of its owner.
func (b *Bound) Start(ctx context.Context) error {
	return b.m.job(ctx, "start", b.name, func(c *dbus.Conn, ch chan<- string) (int, error) {
		return c.StartUnitContext(ctx, FileName(b.name), "fail", ch)
	})
}

// Stop forbids the unit and stops it in the normal way. It returns nil if no process of it is
// left.
func (b *Bound) Stop(ctx context.Context) error {
	if err := b.target.Forbid(); err != nil {
		return err
	}
	if err := b.m.Stop(ctx, b.name); err != nil {
		return err
	}
	return b.target.gone(ctx, b.m)
}

// BoundState is the state of a bound unit.
type BoundState struct {
	units.State
	Ended  bool // it does not run, and systemd has no job for it
	OK     bool // when Ended: successfully
	Code   int  // when Ended: exit status of the main process; -1: a signal, or none
	Signal syscall.Signal
}

// State asks systemd for the unit's state.
func (b *Bound) State(ctx context.Context) (BoundState, error) {
	_, props, err := b.properties(ctx)
	if err != nil {
		return BoundState{}, err
	}
	return boundState(b.name, props), nil
}

func boundState(unit string, props map[string]any) BoundState {
	s := BoundState{State: stateOf(unit, props), Code: -1}
	s.Ended = s.Active == units.Inactive || s.Active == units.Failed
	result, _ := props["Result"].(string)
	s.OK = s.Ended && s.Active == units.Inactive && result == "success"
	code, _ := props["ExecMainCode"].(int32)
	status, _ := props["ExecMainStatus"].(int32)
	switch code { // of waitid(2)
	case 1:
		s.Code = int(status)
	case 2, 3:
		s.Signal = syscall.Signal(status)
	}
	return s
}

// Forbid removes the permit, so that nobody can start the unit any more.
func (t Target) Forbid() error {
	if err := ondisk.Remove(t.File); err != nil {
		return fmt.Errorf("forbid %s: %w", t.Unit, err)
	}
	return nil
}
