package singleton

import (
	"encoding/json"
	"os"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/lease"
)

// The machine is too slow for the lease if the work was killed overloadKills times within overloadWindow
// while the machine was overloaded. The status line then says so for overloadShown after the last kill,
// and no short lease is used for overloadTTL.
const (
	overloadKills  = 3
	overloadWindow = time.Hour
	overloadShown  = 15 * time.Minute
	overloadTTL    = 25 * time.Hour
)

// OverloadHistory remembers that the work was killed on an overloaded machine. It keeps that in a file, because
// the last of the dead man's switches kills podmaster, too, and its successor would otherwise try a short
// lease again after ten seconds. A nil OverloadHistory remembers nothing.
type OverloadHistory struct {
	file       string // empty: none
	clock      lease.Clock
	overloaded func() bool

	mu    sync.Mutex
	state struct {
		Running bool            // the work has started, and podmaster has not seen its end
		Kills   []time.Duration // the last overloadKills, since the boot
	}
}

// NewOverloadHistory reads the file, which must not outlast the boot, and counts the end of a podmaster that was
// killed while its work ran. A file that cannot be read counts as empty.
func NewOverloadHistory(file string, clock lease.Clock, overloaded func() bool) *OverloadHistory {
	h := &OverloadHistory{file: file, clock: clock, overloaded: overloaded}
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &h.state) == nil && h.state.Running {
		h.ended(true)
	}
	return h
}

func (h *OverloadHistory) started() {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.Running = true
	h.save()
}

// ended records the end of the work. killed says that the work was too late for its lease or its probes.
func (h *OverloadHistory) ended(killed bool) {
	if h == nil {
		return
	}
	killed = killed && h.overloaded()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.Running = false
	if killed {
		kills := append(h.state.Kills, h.clock.Now())
		h.state.Kills = kills[max(0, len(kills)-overloadKills):]
	}
	h.save()
}

func (h *OverloadHistory) save() {
	if h.file != "" {
		_ = jsonfile.Compact.Write(h.file, h.state) // without the file, only this podmaster remembers
	}
}

// Slow reports whether short leases should be avoided; see lease.Config.Slow.
func (h *OverloadHistory) Slow() bool { return h.within(overloadTTL) }

// within reports whether the machine was found too slow within d.
func (h *OverloadHistory) within(d time.Duration) bool {
	if h == nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	k := h.state.Kills
	return len(k) >= overloadKills && k[len(k)-1]-k[0] <= overloadWindow && h.clock.Now()-k[len(k)-1] < d
}
