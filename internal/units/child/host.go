package child

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
)

// Host is a units.Host whose units are the children of a Supervisor in another process. The
// installed units are the entries of the layout's UnitsFile. A supervisor that was launched
// without units is given each one when it is first started.
//
// Nothing starts a supervisor at boot, so Enable and Disable do nothing.
type Host struct {
	client *Client
	file   string
	launch func(context.Context) error
	order  []string // of the last Render
}

// NewHost returns the host with the layout l. launch is called when a unit must start and no
// supervisor runs. It starts one without units, and returns when that responds.
func NewHost(l layout.Layout, launch func(context.Context) error) *Host {
	return &Host{client: NewClient(l.SupervisorSocket()), file: l.UnitsFile(), launch: launch}
}

const suffix = ".service"

func bare(name string) string { return strings.TrimSuffix(name, suffix) }

func isTarget(name string) bool { return strings.HasSuffix(name, ".target") }

func index(all []units.Unit, name string) int {
	return slices.IndexFunc(all, func(u units.Unit) bool { return u.Name == bare(name) })
}

// ReadUnits returns the units in a layout's UnitsFile.
func ReadUnits(file string) ([]units.Unit, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read units: %w", err)
	}
	var all []units.Unit
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("read units: %s: %w", file, err)
	}
	return all, nil
}

func (h *Host) read() ([]units.Unit, error) {
	all, err := ReadUnits(h.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return all, err
}

func (h *Host) write(all []units.Unit) error {
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	if old, err := os.ReadFile(h.file); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return atomicfile.Write(h.file, text, 0o600)
}

// Render implements units.Host. Each file is a units.Unit as JSON.
func (h *Host) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	var files []units.File
	h.order = nil
	for _, s := range p.Services {
		text, err := json.Marshal(s.Unit)
		if err != nil {
			return nil, err
		}
		files, h.order = append(files, units.File{Name: s.Name + suffix, Text: text}), append(h.order, s.Name)
	}
	return files, nil
}

// Installed implements units.Host.
func (h *Host) Installed(name string) ([]byte, error) {
	all, err := h.read()
	if i := index(all, name); i >= 0 {
		return json.Marshal(all[i])
	}
	return nil, err
}

// Outdated implements units.Host.
func (h *Host) Outdated(want map[string][]byte) ([]string, error) {
	return units.Outdated(want, h.Installed)
}

// Rendered implements units.Host.
func (h *Host) Rendered() (names []string, err error) {
	all, err := h.read()
	for _, u := range all {
		names = append(names, u.Name+suffix)
	}
	return names, err
}

// Install implements units.Host. It drops units that are not in the plan that was rendered last,
// like a systemd target that no longer wants them.
func (h *Host) Install(_ context.Context, want map[string][]byte) error {
	have, _ := h.read() // a damaged file is replaced
	var all []units.Unit
	for _, name := range h.order {
		if text, ok := want[name+suffix]; ok {
			var u units.Unit
			if err := json.Unmarshal(text, &u); err != nil {
				return fmt.Errorf("install %s: %w", name, err)
			}
			all = append(all, u)
		} else if i := index(have, name); i >= 0 {
			all = append(all, have[i])
		}
	}
	for name := range want {
		if index(all, name) < 0 {
			return fmt.Errorf("install %s: this host has not rendered it", name)
		}
	}
	if len(want) == 0 {
		return nil
	}
	return h.write(all)
}

// Remove implements units.Host.
func (h *Host) Remove(_ context.Context, names ...string) error {
	all, err := h.read()
	if err != nil {
		return err
	}
	for _, name := range names {
		if i := index(all, name); i >= 0 {
			all = slices.Delete(all, i, i+1)
		}
	}
	return h.write(all)
}

// Enable implements units.Host.
func (*Host) Enable(context.Context, ...string) error { return nil }

// Disable implements units.Host.
func (*Host) Disable(context.Context, ...string) error { return nil }

// Reload implements units.Host. The supervisor cannot follow a process that replaces itself.
func (*Host) Reload(context.Context, string) error { return errors.ErrUnsupported }

// Units returns the state of every installed unit. Those that no supervisor knows are inactive.
func (h *Host) Units(ctx context.Context) ([]units.State, error) {
	all, err := h.read()
	if err != nil {
		return nil, err
	}
	loaded, err := h.client.Units(ctx)
	if err != nil && !errors.Is(err, ErrUnreachable) {
		return nil, err
	}
	states := make([]units.State, len(all))
	for i, u := range all {
		states[i] = units.State{Name: u.Name, Active: units.Inactive}
	}
	for _, s := range loaded {
		if i := index(all, s.Name); i >= 0 {
			states[i] = s
		}
	}
	return states, nil
}

// State implements units.Host.
func (h *Host) State(ctx context.Context, unit string) (units.State, error) {
	all, err := h.Units(ctx)
	if err != nil {
		return units.State{}, err
	}
	if i := slices.IndexFunc(all, func(s units.State) bool { return s.Name == bare(unit) }); i >= 0 {
		return all[i], nil
	}
	return units.State{}, fmt.Errorf("%s: %w", unit, units.ErrNoUnit)
}

// load gives the supervisor the installed definitions of unit, of the units that it is ordered
// after, and of those that the supervisor has already. That starts the new ones, and restarts
// those that have changed.
func (h *Host) load(ctx context.Context, unit string) (Changes, error) {
	all, err := h.read()
	if err != nil {
		return Changes{}, err
	}
	if !isTarget(unit) && index(all, unit) < 0 {
		return Changes{}, fmt.Errorf("%s: %w", unit, units.ErrNoUnit)
	}
	loaded, err := h.client.Units(ctx)
	if errors.Is(err, ErrUnreachable) {
		err = h.launch(ctx)
	}
	if err != nil {
		return Changes{}, err
	}
	wanted := map[string]bool{bare(unit): true}
	for _, s := range loaded {
		wanted[s.Name] = true
	}
	for _, u := range slices.Backward(all) {
		for _, before := range u.After {
			wanted[before] = wanted[before] || wanted[u.Name]
		}
	}
	return h.client.Reload(ctx, slices.DeleteFunc(all, func(u units.Unit) bool { return !isTarget(unit) && !wanted[u.Name] }))
}

// Start implements units.Manager.
func (h *Host) Start(ctx context.Context, unit string) error {
	if _, err := h.load(ctx, unit); err != nil || isTarget(unit) {
		return err
	}
	return h.client.Start(ctx, bare(unit))
}

// Restart implements units.Manager.
func (h *Host) Restart(ctx context.Context, unit string, force bool) error {
	c, err := h.load(ctx, unit)
	switch {
	case err != nil:
		return err
	case slices.Contains(c.Started, bare(unit)), slices.Contains(c.Restarted, bare(unit)):
		return h.client.Start(ctx, bare(unit)) // only waits
	}
	return h.client.Restart(ctx, bare(unit), force)
}

// Stop implements units.Manager.
func (h *Host) Stop(ctx context.Context, unit string) error {
	if s, err := h.State(ctx, unit); err != nil || s.Active == units.Inactive {
		return err
	}
	return h.client.Stop(ctx, bare(unit))
}

// Signal implements units.Manager.
func (h *Host) Signal(ctx context.Context, unit string, sig syscall.Signal) error {
	s, err := h.State(ctx, unit)
	switch {
	case err != nil:
		return err
	case s.Active == units.Inactive:
		return fmt.Errorf("%s: %w", unit, units.ErrNotRunning)
	}
	return h.client.Signal(ctx, bare(unit), sig)
}
