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
// and no lease becomes a short one for overloadTTL.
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
	s := &OverloadHistory{file: file, clock: clock, overloaded: overloaded}
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &s.state) == nil && s.state.Running {
		s.ended(true)
	}
	return s
}

func (s *OverloadHistory) started() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Running = true
	s.save()
}

// ended records the end of the work. killed says that it was too late for its lease or its probes.
func (s *OverloadHistory) ended(killed bool) {
	if s == nil {
		return
	}
	killed = killed && s.overloaded()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Running = false
	if killed {
		kills := append(s.state.Kills, s.clock.Now())
		s.state.Kills = kills[max(0, len(kills)-overloadKills):]
	}
	s.save()
}

func (s *OverloadHistory) save() {
	if s.file != "" {
		_ = jsonfile.Compact.Write(s.file, s.state) // without it, only this podmaster remembers
	}
}

// Slow reports whether short leases should be avoided; see lease.Config.Slow.
func (s *OverloadHistory) Slow() bool { return s.within(overloadTTL) }

// within reports whether the machine was found too slow within d.
func (s *OverloadHistory) within(d time.Duration) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.state.Kills
	return len(k) >= overloadKills && k[len(k)-1]-k[0] <= overloadWindow && s.clock.Now()-k[len(k)-1] < d
}
