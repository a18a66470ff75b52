package singleton

import (
	"encoding/json"
	"os"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/lease"
)

// The machine is too slow for the lease if the work was killed strainKills times within strainWindow
// while the machine was overloaded. The status line then says so for strainShown after the last kill,
// and no lease becomes a short one for strainTTL.
const (
	strainKills  = 3
	strainWindow = time.Hour
	strainShown  = 15 * time.Minute
	strainTTL    = 25 * time.Hour
)

// Strain remembers that the work was killed on an overloaded machine. It keeps that in a file, because
// the last of the dead man's switches kills podmaster, too, and its successor would otherwise try a short
// lease again after ten seconds. A nil Strain remembers nothing.
type Strain struct {
	file       string // empty: none
	clock      lease.Clock
	overloaded func() bool

	mu    sync.Mutex
	state struct {
		Running bool            // the work has started, and podmaster has not seen its end
		Kills   []time.Duration // the last strainKills, since the boot
	}
}

// NewStrain reads the file, which must not outlast the boot, and counts the end of a podmaster that was
// killed while its work ran. A file that cannot be read counts as empty.
func NewStrain(file string, clock lease.Clock, overloaded func() bool) *Strain {
	s := &Strain{file: file, clock: clock, overloaded: overloaded}
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &s.state) == nil && s.state.Running {
		s.ended(true)
	}
	return s
}

func (s *Strain) started() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Running = true
	s.save()
}

// ended records the end of the work. killed says that it was too late for its lease or its probes.
func (s *Strain) ended(killed bool) {
	if s == nil {
		return
	}
	killed = killed && s.overloaded()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Running = false
	if killed {
		kills := append(s.state.Kills, s.clock.Now())
		s.state.Kills = kills[max(0, len(kills)-strainKills):]
	}
	s.save()
}

func (s *Strain) save() {
	if s.file != "" {
		_ = jsonfile.Compact.Write(s.file, s.state) // without it, only this podmaster remembers
	}
}

// Slow reports whether short leases should be avoided; see lease.Config.Slow.
func (s *Strain) Slow() bool { return s.within(strainTTL) }

// within reports whether the machine was found too slow within d.
func (s *Strain) within(d time.Duration) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.state.Kills
	return len(k) >= strainKills && k[len(k)-1]-k[0] <= strainWindow && s.clock.Now()-k[len(k)-1] < d
}
